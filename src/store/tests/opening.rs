//! The flush that a store needs before its first put.

use super::moody::{Call, EIO, Moody, error_text};
use super::*;
use crate::store::opening::Opening;
use crate::store::recover;

fn begin(dir: &TempDir, disk: &Arc<Moody>) -> Result<Opening, Error> {
    recover::open(disk.clone(), options(dir.path()), Clock::new(), Faults::default(), &|_| {}, None)
}

#[test]
fn the_checkpoint_is_flushed_before_a_new_store_is_returned() {
    for is_overlapped in [false, true] {
        let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::default());
        let opening = begin(&dir, &disk).unwrap();
        let store = if is_overlapped { opening.finish_during(|store| store) } else { opening.finish() };
        assert_eq!(store.unwrap().checkpoint.whole(), Some(0));
        assert_eq!(*disk.flushed.lock().unwrap(), [dir.path().join("checkpoint")]);
    }
}

#[test]
fn the_flush_has_a_thread_of_its_own() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::default());
    begin(&dir, &disk).unwrap().finish_during(drop).unwrap();
    assert_ne!(disk.last_flusher.lock().unwrap().unwrap(), std::thread::current().id());
}

/// The first opening sets marks, of a new store or of one that it takes over. The next one finds them in the page cache.
#[test]
fn an_opening_repeats_a_flush_that_failed() {
    for has_messages in [false, true] {
        let (dir, disk) = (tempfile::tempdir().unwrap(), Arc::<Moody>::default());
        let checkpoint = dir.path().join("checkpoint");
        if has_messages {
            let store = begin(&dir, &disk).unwrap().finish().unwrap();
            put(&store, "T", 0, "x");
            store.stop();
            drop(store);
            std::fs::remove_file(&checkpoint).unwrap();
        }
        disk.order(Call::Flush, "checkpoint", EIO);
        let failed = begin(&dir, &disk).and_then(|opening| opening.finish_during(|store| store));
        let error = failed.unwrap_err().to_string();
        assert!(error.contains("checkpoint") && error.contains(&error_text(EIO)), "{error}");

        disk.forgive();
        disk.flushed.lock().unwrap().clear();
        let store = begin(&dir, &disk).unwrap().finish().unwrap();
        assert_eq!(store.checkpoint.whole(), Some(store.max_physical_offset().0));
        assert!(disk.flushed.lock().unwrap().contains(&checkpoint), "{has_messages}");
    }
}
