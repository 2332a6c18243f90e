//! One kind of trouble each: sleeping leaders, lost majorities, bad disks, lost and damaged directories, wrong peers.

use ::raft::eraftpb::MessageType;
use futures_util::FutureExt as _;

use super::group::Group;
use super::*;
use crate::raft::frame::{Frame, Hello, RaftEntry, RaftMessage};
use crate::store::PutStatus;

/// Returns a group that n0 leads, with the message 1, and its disks.
async fn started(flush: FlushDiskType) -> (Group, [Arc<TestDisk>; 3]) {
    let disks: [Arc<TestDisk>; 3] = Default::default();
    let mut group = Group::on(flush, 1, |at, _| disks[at].clone());
    assert_eq!(group.agreed().await, 0);
    acknowledged(&mut group).await;
    (group, disks)
}

/// Puts a message at whoever leads, and returns who that is.
async fn acknowledged(group: &mut Group) -> usize {
    let leader = group.agreed().await;
    let receipt = group.put(leader, "T").unwrap();
    group.agreed().await;
    assert!(receipt.is_durable());
    leader
}

fn has_failed(receipt: Receipt) -> bool {
    receipt.durable().now_or_never() == Some(PutStatus::InSyncReplicasNotEnough)
}

/// What a leader stores while it is cut off is refused, never readable, and cut; a deletion that it began has not happened.
#[tokio::test(start_paused = true)]
async fn a_leader_that_is_cut_off() {
    let (mut group, _) = started(FlushDiskType::Async).await;
    group.places[0].is_cut_off = true;
    let receipts: Vec<_> = (0..50).map(|_| group.put(0, "T").unwrap()).collect();
    group.store(0).delete_topic("T").unwrap();
    assert_eq!(group.store(0).read_record(receipts[0].physical_offset).unwrap(), None);
    let leader = acknowledged(&mut group).await;
    assert!(!group.member(0).has_lease());
    group.ticks(20).await;
    assert!(receipts.into_iter().all(has_failed));
    assert!(matches!(put(group.store(0), "T", 0), Err(PutError::Busy { .. })));
    group.connect(0);
    group.agreed().await;
    group.node(leader).hand_over(Some("n0")).unwrap();
    assert_eq!(acknowledged(&mut group).await, 0);
    assert_eq!(read(group.store(0), "T", 0), [(0, 1), (1, 52), (2, 53)]);
    assert!(group.store(0).query_message("T", "2", 9, 0, i64::MAX).records.is_empty());
}

/// Otherwise `raft transfer` could learn of the new leader from a follower, and then find it a candidate.
#[tokio::test(start_paused = true)]
async fn new_leader_shows_its_role_before_followers_know_it() {
    let (mut group, _) = started(FlushDiskType::Async).await;
    let status = group.member(1).watch();
    group.tap = Box::new(move |from, frame| {
        if let (1, Frame::Raft(message)) = (from, frame)
            && message.msg_type == MessageType::MsgAppend as i32
        {
            let shown = status.borrow();
            assert_eq!((shown.role, shown.term), (Role::Leader, message.term));
        }
    });
    group.node(0).hand_over(Some("n1")).unwrap();
    assert_eq!(acknowledged(&mut group).await, 1);
}

#[tokio::test(start_paused = true)]
async fn new_leader_shows_no_lag_for_a_member_that_has_not_responded() {
    let (mut group, _) = started(FlushDiskType::Async).await;
    group.connect(2);
    group.places[2].is_cut_off = true;
    group.node(0).hand_over(Some("n1")).unwrap();
    group.ticks(2).await;
    let n2 = &group.member(1).status().members[2];
    assert_eq!((n2.reachable, n2.lag_entries, n2.lag_bytes), (Some(true), None, None));
}

#[tokio::test(start_paused = true)]
async fn transfer_is_repeated_if_the_successor_misses_it() {
    let (mut group, _) = started(FlushDiskType::Async).await;
    group.places[1].is_cut_off = true;
    group.node(0).hand_over(Some("n1")).unwrap();
    group.settle();
    group.places[1].is_cut_off = false;
    group.ticks(2).await;
    assert_eq!(group.leader(), Some(1));
}

/// A leader that has slept acknowledges nothing until a majority has answered again; a jump of the clock is no sleep.
#[tokio::test(start_paused = true)]
async fn a_lease_ends_by_time_that_has_passed() {
    let (mut group, _) = started(FlushDiskType::Async).await;
    group.member(0).context.clock.travel(Duration::from_secs(86_400));
    assert!(group.member(0).has_lease());
    let receipt = group.put(0, "T").unwrap();
    group.member(0).context.clock.return_to(0);
    tokio::time::advance(TICK * 9).await;
    group.settle();
    assert!(!group.member(0).has_lease() && !receipt.is_durable());
    group.ticks(1).await;
    assert!(receipt.is_durable());
}

/// Under SYNC_FLUSH a put waits for the disks of a majority, and is answered also when these hang.
#[tokio::test(start_paused = true)]
async fn disks_that_hang() {
    let (mut group, _) = started(FlushDiskType::Sync).await;
    (group.places[1].is_slow, group.places[2].is_slow) = (true, true);
    let receipt = group.put(0, "T").unwrap();
    group.ticks(55).await;
    assert!(has_failed(receipt));
    assert_eq!((group.leader(), read(group.store(0), "T", 0).len()), (Some(0), 1));
    group.places[1].is_slow = false;
    let receipt = group.put(0, "T").unwrap();
    group.settle();
    assert!(receipt.is_durable());
}

/// A change of the members that a majority did not confirm in time says that it may still take effect, and it does.
#[tokio::test(start_paused = true)]
async fn an_unconfirmed_member_change_takes_effect_later() {
    for members_after in [4, 2] {
        let (mut group, _) = started(FlushDiskType::Sync).await;
        (group.places[1].is_slow, group.places[2].is_slow) = (true, true);
        // A second handle of the leader, whose commands the test runs.
        let (commands, mut inbox) = mpsc::channel(1);
        let leader = Member {
            context: group.member(0).context.clone(),
            commands,
            inbox: Mutex::default(),
            security: OnceLock::new(),
            adopts_tables: AtomicBool::new(false),
        };
        let mut change = match members_after {
            4 => leader.add(peer(3)).boxed(),
            _ => leader.remove("n2".to_owned()).boxed(),
        };
        for _ in ["propose", "wait for a majority"] {
            assert_eq!(change.as_mut().now_or_never(), None);
            inbox.try_recv().unwrap()(group.node(0));
        }
        group.ticks(55).await;
        let error = change.now_or_never().unwrap().unwrap_err();
        assert!(error.contains("may still take effect"), "{error}");
        assert_eq!(leader.status().members.len(), 3);
        group.places[1].is_slow = false;
        group.settle();
        assert_eq!(leader.status().members.len(), members_after);
    }
}

/// Leader or follower with a full or broken disk leaves the work to the others, says why, and comes back.
#[tokio::test(start_paused = true)]
async fn a_disk_that_is_full_or_broken() {
    for (at, is_full) in [(0, true), (1, true), (0, false), (1, false)] {
        let (mut group, disks) = started(FlushDiskType::Sync).await;
        let trouble = if is_full { &disks[at].is_full } else { &disks[at].fails };
        trouble.store(true, Ordering::SeqCst);
        group.store(at).check_disk_space();
        let _ = group.put(0, "T");
        group.ticks(3).await;
        assert_ne!(acknowledged(&mut group).await, at);
        let said = group.places[at].failure.take().unwrap().to_string();
        assert!(said.contains(if is_full { "has 0 MiB free" } else { "the disk is broken" }), "{said}");
        assert!(group.start(at).is_err());
        trouble.store(false, Ordering::SeqCst);
        if is_full {
            group.store(at).check_disk_space();
        } else {
            group.kill(at);
        }
        group.start(at).unwrap();
        let leader = group.agreed().await;
        assert_same_log(group.store(at), group.store(leader));
    }
}

/// A member that has lost its directory does not help to elect one that lacks what it had acknowledged.
#[tokio::test(start_paused = true)]
async fn an_empty_member_does_not_vote() {
    let (mut group, _) = started(FlushDiskType::Sync).await;
    group.places[2].is_cut_off = true;
    acknowledged(&mut group).await;
    group.kill(0);
    group.wipe(1);
    group.start(1).unwrap();
    group.connect(2);
    group.ticks(100).await;
    assert_eq!(group.leader(), None);
    assert!(group.member(1).status().awaits_first_leader());
    group.start(0).unwrap();
    group.agreed().await;
    assert!(!group.member(1).status().awaits_first_leader());
    group.kill(0);
    acknowledged(&mut group).await;
    assert_eq!(read(group.store(1), "T", 0), [(0, 1), (1, 2), (2, 3)]);
}

/// A snapshot that is lost with its connection is sent again.
#[tokio::test(start_paused = true)]
async fn a_lost_snapshot() {
    let (mut group, _) = started(FlushDiskType::Async).await;
    group.wipe(2);
    group.start(2).unwrap();
    group.loses_snapshots = true;
    group.ticks(5).await;
    assert!(read(group.store(2), "T", 0).is_empty());
    group.loses_snapshots = false;
    group.node(0).disconnected(3);
    group.agreed().await;
    assert_eq!(read(group.store(2), "T", 0), [(0, 1)]);
}

/// Under ASYNC_FLUSH a majority can lose a message to a power cut. Who still has it puts its log aside and follows.
#[tokio::test(start_paused = true)]
async fn a_majority_that_forgets() {
    let (mut group, disks) = started(FlushDiskType::Async).await;
    group.ticks(21).await;
    acknowledged(&mut group).await;
    group.places[0].is_cut_off = true;
    for at in [1, 2] {
        group.kill(at);
        disks[at].cut_power(group.places[at].dir.path());
        group.start(at).unwrap();
    }
    acknowledged(&mut group).await;
    group.connect(0);
    group.ticks(3).await;
    assert!(matches!(group.places[0].failure, Some(Error::Diverged)));
    group.start(0).unwrap();
    group.agreed().await;
    assert_eq!(read(group.store(0), "T", 0), [(0, 1), (1, 3)]);
    let mut names = std::fs::read_dir(group.places[0].dir.path()).unwrap().flatten();
    assert!(names.any(|name| name.file_name().to_string_lossy().starts_with("commitlog-aside-")));
}

/// A damaged or foreign directory stops the start with one line, and loses no message by it.
#[tokio::test(start_paused = true)]
async fn directories_that_cannot_be_used() {
    let (mut group, _) = started(FlushDiskType::Sync).await;
    for _ in 0..30 {
        acknowledged(&mut group).await;
    }
    group.store(1).stop();
    group.kill(1);
    let root = group.places[1].dir.path().to_owned();
    let refusal =
        |number| open(&root, Arc::new(Disk), (number, 3), FlushDiskType::Sync, 0).err().unwrap().to_string();
    assert!(refusal(2).contains("belongs to member n1 of the Raft group G"));
    assert!(
        check_directory(&StoreOptions::at(&root), None).unwrap_err().to_string().contains("delete its raft/")
    );
    for name in ["raft/vote", "raft/snapshot", "raft/journal", "commitlog"] {
        std::fs::rename(root.join(name), root.join("away")).unwrap();
        let said = refusal(1);
        assert!(
            said.contains("move this member's data directory away") && !said.contains('\n'),
            "{name}: {said}"
        );
        std::fs::rename(root.join("away"), root.join(name)).unwrap();
    }
    group.start(1).unwrap();
    group.agreed().await;
    assert_eq!(read(group.store(1), "T", 0).len(), 31);
    std::fs::create_dir(root.join("dledger-n1")).unwrap();
    assert!(refusal(1).contains("belongs to Apache's DLedger"));
}

/// Each way in which a peer can be the wrong one has its sentence.
#[test]
fn peers_that_do_not_fit() {
    let own = Hello { group: "G".to_owned(), id: 1, identity: 0, members: vec![1, 2], file_bytes: 8 };
    let other = Hello { id: 2, ..own.clone() };
    let founded = Hello { identity: 5, ..own.clone() };
    assert_eq!(link::check(&founded, &Hello { members: vec![2], ..other.clone() }, Some(2)), Ok(()));
    for (own, other, said) in [
        (&own, Hello { group: "H".to_owned(), ..other.clone() }, "belongs to group \"H\""),
        (&own, Hello { id: 3, ..other.clone() }, "its dLegerSelfId has number 2"),
        (&own, Hello { file_bytes: 9, ..other.clone() }, "mappedFileSizeCommitLog is 9"),
        (&own, Hello { members: vec![2], ..other.clone() }, "need the same list"),
        (&founded, Hello { identity: 6, ..other.clone() }, "different Raft group with the same name"),
    ] {
        assert!(link::check(own, &other, Some(2)).unwrap_err().as_str().contains(said), "{said}");
    }
}

/// Messages that no member sends never reach the library, which would panic at some.
#[tokio::test(start_paused = true)]
async fn messages_that_no_member_sends() {
    use MessageType::{MsgAppend, MsgAppendResponse, MsgHeartbeat, MsgPropose, MsgSnapshot};
    let (mut group, _) = started(FlushDiskType::Async).await;
    let (term, index) = group.node(0).log().last();
    let of =
        |kind| RaftMessage { msg_type: kind as i32, term, log_term: term, index, ..RaftMessage::default() };
    let with = |entry| RaftMessage { entries: vec![entry], ..of(MsgAppend) };
    for message in [
        of(MsgPropose),
        of(MsgSnapshot),
        RaftMessage { term: u64::MAX, ..of(MsgHeartbeat) },
        RaftMessage { commit: 1 << 40, ..of(MsgHeartbeat) },
        RaftMessage { index: 1 << 40, ..of(MsgAppendResponse) },
        with(RaftEntry { term, payload: "no payload".into(), ..RaftEntry::default() }),
        with(RaftEntry { term, records: "not announced".into(), ..RaftEntry::default() }),
        with(RaftEntry { term: term + 1, ..RaftEntry::default() }),
    ] {
        group.with(0, |node| node.receive(2, Frame::Raft(message.clone())));
        group.with(1, |node| node.receive(1, Frame::Raft(message)));
        assert_eq!((group.agreed().await, group.node(1).log().last()), (0, (term, index)));
    }
}
