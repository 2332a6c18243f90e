//! A busy leader sends entries at once only to the followers that its commits wait for.

use std::task::{Context as TaskContext, Waker};

use bytes::BytesMut;
use futures_util::FutureExt as _;
use tokio::io::{AsyncReadExt as _, DuplexStream};

use super::group::Group;
use super::*;
use crate::raft::frame::{Chunk, Frame, Hello};
use crate::raft::link::{Connection, Link};

/// Returns a group whose leader n0 has just committed a message, and the follower that confirmed it last.
async fn busy(flush: FlushDiskType) -> (Group, usize) {
    let mut group = Group::on(flush, 1, |_, _| Arc::new(TestDisk::default()));
    assert_eq!(group.agreed().await, 0);
    group.ticks(2).await;
    let last_sender = std::rc::Rc::new(std::cell::Cell::new(0));
    let sender = last_sender.clone();
    group.tap = Box::new(move |from, _| sender.set(from));
    assert!(batched_by_a_put(&mut group).is_empty());
    (group, last_sender.get())
}

/// Commits a message, and returns the members whose copy could have waited.
fn batched_by_a_put(group: &mut Group) -> Vec<usize> {
    group.batched.clear();
    let receipt = group.put(0, "T").unwrap();
    group.settle();
    assert!(receipt.is_durable());
    group.batched.clone()
}

#[tokio::test(start_paused = true)]
async fn only_the_slower_follower_of_a_busy_leader_gets_batches() {
    let (mut group, slower) = busy(FlushDiskType::Async).await;
    assert_eq!(batched_by_a_put(&mut group), [slower]);
    tokio::time::advance(Duration::from_millis(1)).await;
    assert!(batched_by_a_put(&mut group).is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_followers_swap_when_the_faster_one_stalls() {
    let (mut group, slower) = busy(FlushDiskType::Async).await;
    let faster = 3 - slower;
    group.places[faster].is_cut_off = true;
    assert_eq!(batched_by_a_put(&mut group), [slower]);
    assert_eq!(batched_by_a_put(&mut group), [faster]);
}

#[tokio::test(start_paused = true)]
async fn sync_flush_and_a_leadership_transfer_use_no_batches() {
    let (mut group, _) = busy(FlushDiskType::Sync).await;
    assert!(batched_by_a_put(&mut group).is_empty());

    let (mut group, slower) = busy(FlushDiskType::Async).await;
    let receipt = group.put(0, "T").unwrap();
    group.node(0).hand_over(Some(&format!("n{slower}"))).unwrap();
    group.with(0, |_| Ok(()));
    assert!(group.batched.is_empty());
    assert_eq!(group.agreed().await, slower);
    assert!(receipt.is_durable());
}

/// Returns the bytes that a link writes now.
fn written(link: &mut Link, peer: &mut DuplexStream) -> Vec<u8> {
    link.write_now();
    link.poll(&mut TaskContext::from_waker(Waker::noop()));
    let mut bytes = Vec::new();
    assert!(peer.read_to_end(&mut bytes).now_or_never().is_none());
    bytes
}

#[test]
fn a_batch_ends_on_request_or_with_an_urgent_or_large_frame() {
    let frame = |bytes| Frame::Chunk(Chunk { records: vec![7; bytes].into(), ..Chunk::default() });
    let encoded = |sizes: [usize; 2]| {
        let mut bytes = BytesMut::new();
        for size in sizes {
            frame(size).write_to(&mut bytes);
        }
        bytes
    };
    let (stream, mut peer) = tokio::io::duplex(1 << 20);
    let mut link = Link::new(Connection::plain(Box::new(stream)), String::new(), None, Hello::default());
    assert!(!link.send_batched(&frame(1)), "the hello before it must not wait");
    written(&mut link, &mut peer);

    assert!(link.send_batched(&frame(1)) && link.send_batched(&frame(2)));
    assert!(written(&mut link, &mut peer).is_empty());
    link.end_batch();
    assert_eq!(written(&mut link, &mut peer), encoded([1, 2]));

    assert!(link.send_batched(&frame(3)));
    link.send(&frame(4));
    assert_eq!(written(&mut link, &mut peer), encoded([3, 4]));

    assert!(link.send_batched(&frame(5)) && !link.send_batched(&frame(32 << 10)));
    assert_eq!(written(&mut link, &mut peer), encoded([5, 32 << 10]));
}

/// Under ASYNC_FLUSH no sync stands between the write and the response, so the power-cut tests do not cover this.
#[tokio::test(start_paused = true)]
async fn a_follower_responds_after_its_journal_write_and_before_its_dispatch() {
    let (mut group, _) = busy(FlushDiskType::Async).await;
    let (store, (sender, seen)) = (group.store(1).clone(), std::sync::mpsc::channel());
    group.tap = Box::new(move |from, _| {
        if from == 1 {
            let found = files::Found::read(&store.options().root.join(DIRECTORY)).unwrap().unwrap();
            sender.send((found.entries.last().unwrap().1.index, read(&store, "T", 0))).unwrap();
        }
    });
    batched_by_a_put(&mut group);
    assert_eq!(seen.try_iter().collect::<Vec<_>>(), [(group.node(0).log().last().1, vec![])]);
    assert_eq!(read(group.store(1), "T", 0), [(0, 1)]);
}
