//! File operations built from plain reads, writes and syncs, for systems and volumes that have no call for them.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::{FileExt as _, is_ignored_file, next_data, open_dir};

const PIECE_BYTES: usize = 64 << 10;
static ZEROS: [u8; PIECE_BYTES] = [0; PIECE_BYTES];

/// Makes a range of a file read as zeros. Writes only where it holds something else, so that a sparse file stays sparse.
pub(super) fn clear(file: &File, mut at: u64, bytes: u64) -> io::Result<()> {
    let end = (at + bytes).min(file.metadata()?.len());
    let mut buffer = vec![0; PIECE_BYTES];
    while let Some(data) = next_data(file, at).filter(|data| *data < end) {
        let len = (end - data).min(PIECE_BYTES as u64) as usize;
        file.read_exact_at(&mut buffer[..len], data)?;
        if buffer[..len] != ZEROS[..len] {
            file.write_all_at(&ZEROS[..len], data)?;
        }
        at = data + len as u64;
    }
    Ok(())
}

/// Syncs every file and directory below `dir` with `sync`. Files that are read-only or deleted meanwhile need none.
pub(super) fn sync_tree(dir: &Path, sync: fn(&File) -> io::Result<()>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let synced = entry.file_type().and_then(|kind| {
            if kind.is_dir() {
                sync_tree(&entry.path(), sync)
            } else if kind.is_file() && !is_ignored_file(&entry.file_name()) {
                // Windows syncs only a file that is open for writing.
                sync(&File::options().write(true).open(entry.path())?)
            } else {
                Ok(())
            }
        });
        match synced {
            Err(error)
                if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) =>
            {
                return Err(error);
            }
            _ => {}
        }
    }
    open_dir(dir)?.as_ref().map_or(Ok(()), sync)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clearing_changes_only_its_range_and_keeps_the_length() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&vec![7; 200_000], 0).unwrap();
        clear(&file, 3, 150_000).unwrap();
        clear(&file, 199_999, 1 << 20).unwrap();
        let mut bytes = vec![0; 200_000];
        file.read_exact_at(&mut bytes, 0).unwrap();
        let is_cleared = |at: usize| (3..150_003).contains(&at) || at == 199_999;
        assert!(bytes.iter().enumerate().all(|(at, byte)| (*byte == 0) == is_cleared(at)));
        assert_eq!(file.metadata().unwrap().len(), 200_000);
    }
}
