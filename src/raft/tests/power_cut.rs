//! What a power cut can leave of a member under SYNC_FLUSH, `raft/` and commit log together, at any call to its disk.
//!
//! The member leads, follows, has its log cut, falls behind and copies. Each image of it must have all that the member had told
//! others by then, show nothing that was not committed, and catch up with the other two.
//! `POWER_CUT_SEED=7 cargo test --lib raft::tests::power_cut` repeats one workload.

use std::cell::RefCell;
use std::rc::Rc;

use ::raft::eraftpb::MessageType;

use super::group::Group;
use super::*;
use crate::raft::frame::Frame;
use crate::store::tests::fragile::{Fragile, write_image};

const IMAGES: usize = 10_000;

/// What the member has told others.
#[derive(Clone, Copy, Debug, Default)]
struct Promise {
    term: u64,
    /// The last term in which it has voted.
    voted: u64,
    /// An entry that it has acknowledged, or committed as leader.
    index: u64,
    /// The term in which it has said so.
    index_term: u64,
}

#[tokio::test(start_paused = true)]
async fn images_of_even_seeds() {
    images_from(0).await;
}

#[tokio::test(start_paused = true)]
async fn images_of_odd_seeds() {
    images_from(1).await;
}

async fn images_from(mut seed: u64) {
    if let Ok(one) = std::env::var("POWER_CUT_SEED") {
        workload(one.parse().unwrap()).await;
        return;
    }
    let mut images = 0;
    while images < IMAGES / 2 {
        println!("POWER_CUT_SEED={seed}");
        images += workload(seed).await;
        seed += 2;
    }
}

/// Returns how many images it has checked.
async fn workload(seed: u64) -> usize {
    let mut fragile = None;
    let mut group = Group::on(FlushDiskType::Sync, seed, |at, root| match at {
        0 => fragile.insert(Arc::new(Fragile::new(root, seed, 100))).clone(),
        _ => Arc::new(Disk),
    });
    let (fragile, promises) = (fragile.unwrap(), Rc::new(RefCell::new(vec![Promise::default()])));
    // By term, the last entry that the leader has called committed.
    let committed = Rc::new(RefCell::new(BTreeMap::<u64, u64>::new()));
    let (disk, told, called) = (fragile.clone(), promises.clone(), committed.clone());
    group.tap = Box::new(move |from, frame| {
        let Frame::Raft(message) = frame else { return };
        let is = |kind: MessageType| message.msg_type == kind as i32 && !message.reject;
        let leads = is(MessageType::MsgAppend) || is(MessageType::MsgHeartbeat);
        if leads {
            let mut called = called.borrow_mut();
            let known = called.entry(message.term).or_default();
            *known = message.commit.max(*known);
        }
        let votes = is(MessageType::MsgRequestVote) || is(MessageType::MsgRequestVoteResponse);
        if from == 0 && (votes || is(MessageType::MsgAppendResponse)) {
            let mut told = told.borrow_mut();
            let last = Promise { term: message.term, ..*told.last().unwrap() };
            told.push(if votes {
                Promise { voted: message.term, ..last }
            } else {
                Promise { index: message.index, index_term: message.term, ..last }
            });
            disk.promise(told.len() as i64 - 1, 0);
            disk.look("an answer");
        }
    });
    let mut messages = BTreeMap::new();
    for _ in 0..7 {
        let leader = group.agreed().await;
        let (trouble, puts) = (group.random.below(7), 1 + group.random.below(6));
        match trouble {
            0 => group.places[leader].is_cut_off = true,
            1 | 2 => group.places[0].is_cut_off = true,
            3 => group.places[0].is_slow = true,
            4 => _ = group.node(leader).hand_over((leader != 0).then_some("n0")),
            5 => _ = group.store(leader).delete_topic("D"),
            _ => _ = group.store(0).delete_expired_files_now(),
        }
        for round in 0..if trouble == 2 { 24 } else { puts } {
            let receipt = group.put(leader, if round % 5 == 4 { "D" } else { "T" });
            group.settle();
            if leader == 0 && receipt.is_ok_and(|receipt| receipt.is_durable()) {
                let (mut told, (term, index)) = (promises.borrow_mut(), group.node(0).log().last());
                told.push(Promise { term, voted: term, index, index_term: term });
                fragile.promise(told.len() as i64 - 1, 0);
                fragile.look("an acknowledgement");
            }
        }
        group.places[0].is_slow = false;
        let leader = group.agreed().await;
        group.put(leader, "T").unwrap();
        group.settle();
        messages.extend(read(group.store(leader), "T", 0));
        if trouble == 2 && group.random.percent(50) {
            group.store(leader).delete_expired_files_now().unwrap();
        }
        (0..3).for_each(|at| group.connect(at));
    }
    group.agreed().await;
    assert!(group.places.iter().all(|place| place.failure.is_none()));
    let images = fragile.take();
    group.kill(0);
    group.tap = Box::new(|_, _| ());
    group.places[0].disk = Arc::new(Disk);
    group.agreed().await;
    for (number, drawn) in images.iter().enumerate() {
        let promise = promises.borrow()[drawn.acked as usize];
        let which = format!("image {number} after {}, {promise:?}", drawn.after);
        group.wipe(0);
        write_image(&drawn.image, group.places[0].dir.path());
        mark_power_cut(group.places[0].dir.path());
        group.start(0).unwrap_or_else(|cause| panic!("{which}: {cause}"));
        let (vote, last) = (group.node(0).log().vote(), group.node(0).log().last());
        assert!(
            vote.term >= promise.term && (vote.term > promise.voted || vote.voted_for != 0),
            "{which}: {vote:?}"
        );
        // A later leader may replace what was not committed; a member that copies has its floor instead of entries.
        let lasting = committed.borrow().get(&promise.index_term).copied().unwrap_or(0);
        let owed = if vote.term > promise.index_term { promise.index.min(lasting) } else { promise.index };
        assert!(last.max(vote.floor()).1 >= owed, "{which}: it has {last:?} and {vote:?}");
        for (offset, number) in read(group.store(0), "T", 0) {
            assert_eq!(messages.get(&offset), Some(&number), "{which}");
        }
        let leader = group.agreed().await;
        assert!(group.places[0].failure.is_none(), "{which}: {:?}", group.places[0].failure);
        assert_same_log(group.store(0), group.store(leader));
        let rows = group.node(leader).log().state().rows.clone();
        assert_eq!(group.node(0).log().state().rows, rows, "{which}");
        for topic in ["T", "D"] {
            let (here, there) = (read(group.store(0), topic, 0), read(group.store(leader), topic, 0));
            let agrees =
                match group.store(0).min_physical_offset().cmp(&group.store(leader).min_physical_offset()) {
                    std::cmp::Ordering::Less => here.ends_with(&there),
                    std::cmp::Ordering::Equal => here == there,
                    std::cmp::Ordering::Greater => there.ends_with(&here),
                };
            assert!(agrees, "{which}: {topic} has {here:?}, and {there:?} at the leader");
        }
    }
    images.len()
}
