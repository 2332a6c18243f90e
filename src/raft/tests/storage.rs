//! Our storage against the library's own. The library has no suite for other people's, so its `MemStorage` is the model.

use ::raft::storage::MemStorage;
use ::raft::{GetEntriesContext, Storage};
use prost::Message as _;

use super::*;
use crate::raft::log::{Log, entry};
use crate::raft::state::{MemberChange, Payload};

/// After any appends, conflicts, commits, snapshots and restarts both answer every question alike.
#[test]
fn answers_as_the_librarys_own() {
    for seed in 0..20 {
        println!("seed {seed}");
        let (dir, mut random) = (scratch(), Random(seed));
        let context = open(dir.path(), Arc::new(Disk), (0, 3), FlushDiskType::Sync, seed).unwrap().context;
        Log::create(&context.store, &context.options, false, Rows::new).unwrap();
        let reopen = || Log::open(context.store.clone(), context.options.clone()).unwrap();
        let (mut ours, model, mut term) = (reopen(), MemStorage::new(), 2);
        model.wl().apply_snapshot(ours.snapshot(0, 0).unwrap()).unwrap();
        for _ in 0..300 {
            let (applied, last) = (ours.state().index, ours.last().1);
            match random.below(12) {
                0 => {
                    ours.note_applied().unwrap();
                    ours = reopen();
                }
                1 => ours.compact().unwrap().into_iter().for_each(|work| work().unwrap()),
                2..=5 if applied < last => {
                    ours.apply_next().unwrap();
                    model.wl().commit_to(applied + 1).unwrap();
                }
                how => {
                    let replaced =
                        if how == 6 { random.below((last - applied + 1) as usize) as u64 } else { 0 };
                    term += u64::from(how == 6);
                    let member = (how == 7).then_some(MemberChange { id: 9, peer: None });
                    let rows = vec![RowChange { key: random.next().to_string(), value: None }];
                    let payload = Payload { rows, member, ..Payload::default() }.encode_to_vec();
                    let entry = entry(last + 1 - replaced, term, payload.into(), how == 7);
                    ours.append(&entry, applied).unwrap();
                    ours.write_journal().unwrap();
                    model.wl().append(&[entry]).unwrap();
                }
            }
            let (first, last, any) =
                (ours.first_index().unwrap(), ours.last().1, || GetEntriesContext::empty(false));
            assert!(first <= ours.state().index + 1, "only what is applied is forgotten");
            assert_eq!(ours.last_index(), model.last_index());
            (first - 1..last + 3).for_each(|index| assert_eq!(ours.term(index), model.term(index)));
            assert_eq!(ours.term(first - 2), model.term(0));
            assert_eq!(ours.entries(first - 1, first, None, any()), model.entries(0, 1, None, any()));
            let low = first + random.below((last + 1 - first) as usize) as u64;
            for limit in [None, Some(0)].into_iter().filter(|_| low <= last) {
                assert_eq!(
                    ours.entries(low, last + 1, limit, any()),
                    model.entries(low, last + 1, limit, any())
                );
            }
            assert_eq!(ours.snapshot(0, 0).unwrap().metadata, model.snapshot(0, 0).unwrap().metadata);
            assert_eq!(
                ours.initial_state().unwrap().hard_state.commit,
                model.initial_state().unwrap().hard_state.commit
            );
        }
        assert!(ours.first_index().unwrap() > 2, "entries were forgotten");
        assert!(
            std::fs::read_dir(dir.path().join("raft/journal")).unwrap().count() < 20,
            "files were deleted"
        );
    }
}
