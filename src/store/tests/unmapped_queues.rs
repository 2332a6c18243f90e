//! Queues that get no mapping write through their files.

use super::moody::Moody;
use super::*;
use crate::store::consume_queue::{ConsumeQueue, QueueSpace, Units};

#[test]
fn entries_need_no_allocation_and_survive_a_load() {
    for file_limit in [0, usize::MAX] {
        let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::new(Moody::default()));
        // Fails every allocation, but no write.
        disk.space_end.store(1, Ordering::SeqCst);
        let space = QueueSpace {
            dir: dir.path().to_owned(),
            file_bytes: 60,
            disk,
            window_limit: 0,
            file_limit,
            windows_wanted: AtomicBool::new(false),
            queues_with_files: None,
        };
        let queue = ConsumeQueue::new("T".into(), 0);
        for index in 0..8 {
            queue.append(&space, index, entry(index)).unwrap();
        }
        assert!(space.windows_wanted.load(Ordering::SeqCst));
        let loaded = ConsumeQueue::load(&space, "T".into(), 0, 0).unwrap();
        for index in 0..9 {
            assert_eq!(loaded.unit(&space, index).unwrap(), (index < 8).then(|| entry(index)));
        }
    }
}

fn space_in(dir: &Path, window_limit: usize, file_limit: usize) -> QueueSpace {
    QueueSpace {
        dir: dir.to_owned(),
        file_bytes: 20_480,
        disk: Arc::new(Moody::default()),
        window_limit,
        file_limit,
        windows_wanted: AtomicBool::new(false),
        queues_with_files: None,
    }
}

fn entry(index: i64) -> QueueEntry {
    QueueEntry { physical_offset: PhysicalOffset(index * 100), size: 100, tags_code: index }
}

#[test]
fn a_queue_with_an_open_file_gets_a_window_that_became_free() {
    let dir = tempfile::tempdir().unwrap();
    let [full, free] = [0, usize::MAX].map(|window_limit| space_in(dir.path(), window_limit, usize::MAX));
    let queue = ConsumeQueue::new("T".into(), 0);
    for index in 0..300 {
        queue.append(&full, index, entry(index)).unwrap();
        // It asks again with each page, so that idle queues go on releasing theirs.
        assert_eq!(full.windows_wanted.swap(false, Ordering::SeqCst), [0, 205].contains(&index), "{index}");
    }
    for index in 300..500 {
        queue.append(&free, index, entry(index)).unwrap();
        let last = queue.units(&free, index, 1, false).unwrap().unwrap();
        assert_eq!(matches!(last, Units::Mapped(..)), index >= 410, "{index}");
    }
    let loaded = ConsumeQueue::load(&full, "T".into(), 0, 0).unwrap();
    for index in 0..=500 {
        let expected = (index < 500).then(|| entry(index));
        assert_eq!([&queue, &loaded].map(|it| it.unit(&full, index).unwrap()), [expected; 2]);
    }
}

#[test]
fn a_queue_keeps_its_open_file_while_a_window_gets_no_space() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::new(Moody::default()));
    // Fails every allocation, but no write.
    disk.space_end.store(1, Ordering::SeqCst);
    let [full, free] = [0, usize::MAX]
        .map(|limit| QueueSpace { disk: disk.clone(), ..space_in(dir.path(), limit, usize::MAX) });
    let queue = ConsumeQueue::new("T".into(), 0);
    for index in 0..300 {
        let space = if index == 0 { &full } else { &free };
        queue.append(space, index, entry(index)).unwrap();
        assert_eq!(queue.unit(space, index).unwrap(), Some(entry(index)));
    }
}

#[test]
fn the_last_windows_are_for_queues_that_have_filled_a_page() {
    let space = space_in(Path::new("unused"), 1_280, 0);
    let limits = [0, 4_080, 4_100, 4_120, 81_920].map(|byte| space.window_limit_at(byte));
    assert_eq!(limits, [1_270, 1_270, 1_280, 1_270, 1_280]);
}
