//! Makes a large flush of a mapping cheaper.
//!
//! Linux write-protects each page that it flushes, and for each interrupts the other cores that run the process. Unmapping
//! a range needs far fewer interrupts, and pages that are then mapped for reading are already protected.
#![allow(unsafe_code)]

use std::fs::File;
use std::ops::Range;

use memmap2::{Advice, MmapRaw, UncheckedAdvice};

/// Bytes that are unmapped at a time; a multiple of every page size. A reader of those takes page faults meanwhile.
const PIECE_BYTES: usize = 2 << 20;

/// Says whether [`prepare_flush`] helps for this file. On tmpfs, a flush does nothing.
pub fn flush_protects_pages(file: &File) -> bool {
    const TMPFS_MAGIC: i128 = 0x0102_1994;
    !super::is_portable()
        && rustix::fs::fstatfs(file).is_ok_and(|volume| i128::from(volume.f_type) != TMPFS_MAGIC)
}

/// Prepares a range for its flush. Affects only speed: the pages stay changed in the page cache, and remain writable.
///
/// # Safety
/// `map` must be a shared mapping of a file. A private one would lose its changes.
pub unsafe fn prepare_flush(map: &MmapRaw, range: Range<usize>) {
    let (mut at, end) = (range.start, range.end.min(map.len()));
    while at < end {
        let bytes = (PIECE_BYTES - at % PIECE_BYTES).min(end - at);
        // If memory is short, the kernel has already written and dropped the oldest pages. They must not be read again.
        if is_cached(map, at) {
            // SAFETY: the range lies within a shared mapping, where the next access finds the same bytes.
            let _ = unsafe { map.unchecked_advise_range(UncheckedAdvice::DontNeed, at, bytes) };
            // A kernel before 5.14 does not know this advice; then readers fault the pages in.
            let _ = map.advise_range(Advice::PopulateRead, at, bytes);
        }
        at += bytes;
    }
}

/// Says whether the page of this byte is in memory.
fn is_cached(map: &MmapRaw, at: usize) -> bool {
    // SAFETY: the call takes no pointer.
    let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    let page = map.as_mut_ptr().wrapping_add(at).map_addr(|address| address - address % page_bytes);
    let mut state = 0;
    // SAFETY: the kernel checks the address, and writes one byte for the one page.
    let result = unsafe { libc::mincore(page.cast(), 1, &raw mut state) };
    result == 0 && state & 1 == 1
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    const BYTES: usize = 2 * PIECE_BYTES + 100;

    fn mapped_file() -> (File, MmapRaw) {
        let file = tempfile::tempfile().unwrap();
        file.set_len(BYTES as u64).unwrap();
        let map = MmapRaw::map_raw(&file).unwrap();
        (file, map)
    }

    fn prepare(map: &MmapRaw, range: Range<usize>) {
        // SAFETY: `mapped_file` maps a file as shared.
        unsafe { prepare_flush(map, range) };
    }

    #[test]
    fn writes_before_during_and_after_are_kept() {
        const ROUNDS: u8 = 3;
        let (mut file, map) = mapped_file();
        let increment_all = || {
            for at in 0..BYTES {
                // SAFETY: the byte lies within the mapping, and one thread at a time accesses it.
                unsafe { *map.as_mut_ptr().add(at) += 1 };
            }
        };
        for _ in 0..ROUNDS {
            std::thread::scope(|scope| {
                let writer = scope.spawn(increment_all);
                for _ in (0..1_000).take_while(|_| !writer.is_finished()) {
                    prepare(&map, 7..BYTES - 7);
                }
            });
            prepare(&map, 0..usize::MAX);
        }
        let mut content = Vec::new();
        file.read_to_end(&mut content).unwrap();
        assert_eq!((content.len(), content.iter().position(|byte| *byte != ROUNDS)), (BYTES, None));
        assert!(is_cached(&map, BYTES - 1));
    }

    #[test]
    fn a_file_in_memory_is_not_prepared() {
        let file = rustix::fs::memfd_create("test", rustix::fs::MemfdFlags::CLOEXEC).unwrap();
        assert!(!flush_protects_pages(&file.into()));
    }

    #[test]
    fn pages_outside_memory_are_not_loaded() {
        let (_file, map) = mapped_file();
        let cached = || [7, PIECE_BYTES, BYTES - 1].map(|at| is_cached(&map, at));
        // Some sandboxes report every page as cached.
        let before = cached();
        prepare(&map, 7..BYTES);
        assert_eq!(cached(), before);
    }
}
