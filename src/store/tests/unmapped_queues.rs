//! Queues that get no mapping write through their files.

use super::moody::Moody;
use super::*;
use crate::store::consume_queue::{ConsumeQueue, QueueSpace};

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
        let entry = |index: i64| QueueEntry {
            physical_offset: PhysicalOffset(index * 100),
            size: 100,
            tags_code: index,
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
