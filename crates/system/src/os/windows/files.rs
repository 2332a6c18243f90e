//! Files on Windows. They inherit their directory's permissions, are sparse only when marked so, and cannot be deleted or
//! shortened while they are mapped.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::windows::ffi::OsStrExt as _;
use std::os::windows::fs::FileExt as _;
use std::os::windows::io::AsRawHandle as _;
use std::path::Path;
use std::ptr::{null, null_mut};
use std::time::Duration;

use memmap2::MmapRaw;
use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_SHARING_VIOLATION, ERROR_TOO_MANY_OPEN_FILES, ERROR_USER_MAPPED_FILE,
};
use windows_sys::Win32::Storage::FileSystem::GetDiskFreeSpaceExW;
use windows_sys::Win32::System::IO::DeviceIoControl;
use windows_sys::Win32::System::Ioctl::FSCTL_SET_SPARSE;

use super::check;
use crate::os::{DELETE_LATER, Volume, portable};

pub const CHANGES_MAPPED_FILES: bool = false;

/// A rename waits this often, for [`RENAME_PAUSE`] each, until a reader or a virus scanner has closed a file.
const RENAME_TRIES: u32 = 200;
const RENAME_PAUSE: Duration = Duration::from_millis(10);

/// Reads and writes at an offset. Unlike on Unix, they move the file's cursor.
pub trait FileExt {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize>;
    fn read_exact_at(&self, buffer: &mut [u8], at: u64) -> io::Result<()>;
    fn write_all_at(&self, bytes: &[u8], at: u64) -> io::Result<()>;
}

impl FileExt for File {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        self.seek_read(buffer, at)
    }

    fn read_exact_at(&self, buffer: &mut [u8], at: u64) -> io::Result<()> {
        let mut done = 0;
        while done < buffer.len() {
            match self.read_at(&mut buffer[done..], at + done as u64)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => done += read,
            }
        }
        Ok(())
    }

    fn write_all_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        let mut done = 0;
        while done < bytes.len() {
            match self.seek_write(&bytes[done..], at + done as u64)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => done += written,
            }
        }
        Ok(())
    }
}

pub fn mode_of(_path: &Path) -> Option<u32> {
    None
}

pub fn create_dirs(dir: &Path, _mode: u32) -> io::Result<()> {
    fs::create_dir_all(dir)
}

pub fn set_mode(_options: &mut OpenOptions, _mode: u32) {}

#[doc(hidden)]
pub fn make_private(_path: &Path) -> io::Result<()> {
    Ok(())
}

pub fn set_sparse_len(file: &File, bytes: u64) -> io::Result<()> {
    /// Below this length a file has no room for a hole.
    const SPARSE_UNIT_BYTES: u64 = 64 << 10;
    if bytes > SPARSE_UNIT_BYTES {
        let (handle, mut returned) = (file.as_raw_handle(), 0);
        // SAFETY: the handle is open and synchronous, and the request takes no buffers. It fails on FAT, where the file
        // then takes its whole length.
        unsafe {
            DeviceIoControl(handle, FSCTL_SET_SPARSE, null(), 0, null_mut(), 0, &raw mut returned, null_mut())
        };
    }
    file.set_len(bytes)
}

fn is_in_use(error: &io::Error) -> bool {
    let code = error.raw_os_error().map(i32::cast_unsigned);
    matches!(code, Some(ERROR_ACCESS_DENIED | ERROR_SHARING_VIOLATION | ERROR_USER_MAPPED_FILE))
}

/// A mapped file cannot be deleted, but it can be renamed, because Rust opens files with `FILE_SHARE_DELETE`. So it gets a
/// name that the store ignores, until [`finish_deletions`] finds it unmapped.
pub fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if is_in_use(&error) && path.is_file() => {
            rename(path, &path.with_file_name(format!("{:016x}{DELETE_LATER}", fastrand::u64(..))))
        }
        other => other,
    }
}

pub fn finish_deletions(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().ends_with(DELETE_LATER) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    for _ in 1..RENAME_TRIES {
        match fs::rename(from, to) {
            Err(error) if is_in_use(&error) => std::thread::sleep(RENAME_PAUSE),
            other => return other,
        }
    }
    fs::rename(from, to)
}

/// Windows has no directory sync; NTFS journals names, and a sync of a file commits the journal.
pub fn open_dir(dir: &Path) -> io::Result<Option<File>> {
    fs::metadata(dir).map(|_| None)
}

pub fn sync_dir(_dir: &File) -> io::Result<()> {
    Ok(())
}

pub fn sync_tree(dir: &Path, _opened: Option<&File>) -> io::Result<()> {
    portable::sync_tree(dir, File::sync_all)
}

/// memmap2 has called `FlushFileBuffers` already.
pub fn finish_mapped_sync(_path: &Path) -> io::Result<()> {
    Ok(())
}

pub fn allocate(_file: &File, _at: u64, _bytes: u64) -> io::Result<()> {
    Ok(())
}

pub fn clear(file: &File, at: u64, bytes: u64) -> io::Result<()> {
    portable::clear(file, at, bytes)
}

/// The allocated ranges are not promised to include what a mapping has just written, so no hole is skipped.
pub fn next_data(_file: &File, at: u64) -> Option<u64> {
    Some(at)
}

pub fn next_hole(_file: &File, _at: u64) -> Option<u64> {
    None
}

pub fn populate(_map: &MmapRaw, _at: usize, _bytes: usize) -> io::Result<()> {
    Ok(())
}

pub fn flush_protects_pages(_file: &File) -> bool {
    false
}

/// # Safety
/// As on Linux, `map` must be a shared mapping of a file.
pub unsafe fn prepare_flush(_map: &MmapRaw, _range: std::ops::Range<usize>) {}

pub fn populate_small(_map: &MmapRaw, _at: usize, _bytes: usize) -> io::Result<()> {
    Ok(())
}

pub fn advise_random(_map: &MmapRaw) -> io::Result<()> {
    Ok(())
}

/// Only `FlushViewOfFile` is promised to write what a mapping has changed.
pub fn synced_mappings_max() -> usize {
    0
}

pub fn volume(path: &Path) -> io::Result<Volume> {
    let name: Vec<u16> = path.as_os_str().encode_wide().chain([0]).collect();
    let (mut free_bytes, mut total_bytes, mut unused) = (0, 0, 0);
    // SAFETY: the name ends with a zero, and the call writes three integers.
    check(unsafe {
        GetDiskFreeSpaceExW(name.as_ptr(), &raw mut free_bytes, &raw mut total_bytes, &raw mut unused)
    })?;
    Ok(Volume { total_bytes, free_bytes, used_bytes: total_bytes.saturating_sub(unused), read_only: false })
}

#[cfg(any(test, feature = "test-support"))]
pub fn path_of(file: &File) -> io::Result<std::path::PathBuf> {
    use windows_sys::Win32::Storage::FileSystem::GetFinalPathNameByHandleW;
    let mut name = [0; 1_024];
    // SAFETY: the handle is open, and the call writes at most as many characters as the buffer has.
    let len =
        unsafe { GetFinalPathNameByHandleW(file.as_raw_handle(), name.as_mut_ptr(), name.len() as u32, 0) };
    check(len.cast_signed())?;
    Ok(String::from_utf16_lossy(&name[..len as usize]).trim_start_matches(r"\\?\").into())
}

#[cfg(any(test, feature = "test-support"))]
pub fn file_id(file: &File) -> io::Result<u64> {
    use windows_sys::Win32::Storage::FileSystem::{BY_HANDLE_FILE_INFORMATION, GetFileInformationByHandle};
    let mut about = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the handle is open, and the call writes the one structure.
    check(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &raw mut about) })?;
    Ok(u64::from(about.nFileIndexHigh) << 32 | u64::from(about.nFileIndexLow))
}

pub fn is_pipe(path: &Path) -> bool {
    path.starts_with(r"\\.\pipe")
}

pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    error.raw_os_error() == Some(ERROR_TOO_MANY_OPEN_FILES.cast_signed())
}

/// A `LockFileEx` lock, as Java takes one. It belongs to the handle, so it excludes a second store in this process too.
#[derive(Debug)]
pub struct FileLock(File);

impl FileLock {
    pub fn take(file: File, exclusive: bool) -> io::Result<Option<Self>> {
        match if exclusive { file.try_lock() } else { file.try_lock_shared() } {
            Ok(()) => Ok(Some(Self(file))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    pub fn file(&self) -> &File {
        &self.0
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // Closing releases the lock only some time later.
        let _ = self.0.unlock();
    }
}
