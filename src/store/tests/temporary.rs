//! Temporary stores: which queues have files, and what a stop, a kill and the end of the server leave.

use super::*;
use crate::store::consume_queue::in_memory::QUEUES_WITH_FILES;
use crate::store::temporary::{Directory, Mark, disk_for};

const TOPICS: usize = QUEUES_WITH_FILES + 8;

fn open_marked(options: StoreOptions) -> Arc<MessageStore> {
    open_on(disk_for(&options), options, Clock::starting_at(1_700_000_000_000))
}

/// A temporary store with two messages in each of more topics than get files.
fn filled() -> (TempDir, Mark, Arc<MessageStore>) {
    let dir = tempfile::tempdir().unwrap();
    let mark = Mark::new(dir.path());
    let store = open_marked(options(dir.path()));
    for body in ["a", "b"] {
        for topic in 0..TOPICS {
            put(&store, &format!("T{topic}"), 0, body);
        }
    }
    (dir, mark, store)
}

fn topics_with_files(store: &MessageStore) -> usize {
    disk::list_topics(&store.options().consume_queue_dir).unwrap().len()
}

fn assert_whole(store: &MessageStore) {
    for topic in 0..TOPICS {
        assert_eq!(queue_bodies(store, &format!("T{topic}"), 0), ["a", "b"], "T{topic}");
    }
}

#[test]
fn a_queue_gets_its_file_when_it_outgrows_memory() {
    let (_dir, _mark, store) = filled();
    assert_eq!(topics_with_files(&store), QUEUES_WITH_FILES);
    assert_whole(&store);
    let sent: Vec<_> = (0..50).map(|number| number.to_string()).collect();
    for (number, body) in sent.iter().enumerate() {
        put(&store, "long", 3, body);
        assert_eq!(queue_bodies(&store, "long", 3), sent[..=number]);
        // These queue files have 20 entries.
        assert_eq!(topics_with_files(&store), QUEUES_WITH_FILES + usize::from(number >= 20));
    }
}

#[test]
fn a_stopped_broker_finds_its_queues_again() {
    let (_dir, _mark, store) = filled();
    store.keep(0).unwrap();
    let store = reopen_stopped(store);
    assert_eq!(topics_with_files(&store), TOPICS);
    assert_whole(&store);
}

/// The checkpoint vouches for no queue in memory, and the abort file has them built again.
#[test]
fn the_directory_of_a_killed_server_opens_whole() {
    let (dir, mark, store) = filled();
    let lifecycle = Lifecycle::new();
    store.start(&lifecycle).unwrap();
    store.flush_all().unwrap();
    store.keep(0).unwrap();
    // Ends the threads and writes nothing, as a kill does.
    mark.discard();
    store.stop();
    lifecycle.join_threads();
    assert_eq!(topics_with_files(&store), QUEUES_WITH_FILES, "a discarded store writes no queue");
    drop((store, mark));
    let store = open(options(dir.path()));
    assert!(!store.is_temporary());
    assert_whole(&store);
}

#[test]
fn an_expired_queue_keeps_its_offsets_across_a_kill() {
    let (dir, mark, store) = filled();
    abort_file::mark_rebuilding(&Disk, &store.options().abort_file).unwrap();
    while store.max_physical_offset().0 < 2 * store.options().commit_log_file_bytes as i64 {
        put(&store, "T0", 0, "filler");
    }
    store.flush_all().unwrap();
    assert!(store.log.files().remove_first().unwrap());
    store.queues.log_begins_at(store.log.min()).unwrap();
    drop((store, mark));
    let store = open(options(dir.path()));
    assert_eq!(put(&store, &format!("T{}", TOPICS - 1), 0, "c").queue_offset.0, 2);
}

#[test]
fn queues_in_memory_are_deleted_emptied_and_cleared() {
    let (_dir, _mark, store) = filled();
    let [deleted, emptied, cleared] = [1, 2, 3].map(|back| format!("T{}", TOPICS - back));
    store.delete_topic(&deleted).unwrap();
    store.empty_topic(&emptied).unwrap();
    let offset_of_next = |topic: &str| {
        assert!(queue_bodies(&store, topic, 0).is_empty(), "{topic}");
        let offset = put(&store, topic, 0, "new").queue_offset.0;
        assert_eq!(queue_bodies(&store, topic, 0), ["new"]);
        offset
    };
    assert_eq!((offset_of_next(&deleted), offset_of_next(&emptied)), (0, 2));
    store.clear(&|topic| topic != emptied).unwrap().delete();
    assert_eq!((offset_of_next(&cleared), offset_of_next(&emptied)), (0, 3));
    let store = reopen_stopped(store);
    let bounds = |topic| store.topic_bounds(topic, 1)[0];
    assert_eq!(bounds(&emptied), QueueBounds { min: 3, max: 4, compacted: 0 });
    assert_eq!((bounds(&cleared).messages(), bounds(&deleted).messages()), (1, 0));
}

#[test]
fn a_store_with_files_elsewhere_is_persistent() {
    let (dir, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mark = Mark::new(dir.path());
    assert!(Directory::of_store(&options(dir.path())).is_some());
    let split = StoreOptions { commit_log_dir: elsewhere.path().to_owned(), ..options(dir.path()) };
    assert!(Directory::of_store(&split).is_none());
    drop(mark);
    assert!(Directory::of(dir.path()).is_none());
}
