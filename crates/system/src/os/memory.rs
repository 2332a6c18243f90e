//! `memmove` and `memcmp` for the static x86-64 executable, because musl's are slow for short texts (ADR 20).
//!
//! They are assembly, since the compiler would turn Rust code into calls of the same functions. They need only SSE2, and
//! touch no byte outside their ranges.

#![allow(unsafe_code)]

use std::arch::naked_asm;

/// From this size on, `rep movsq` is worth its start-up time.
const REP_BYTES_MIN: usize = 2048;

/// Makes the executable that invokes it use these functions instead of its C library's. A library must not invoke it.
#[doc(hidden)]
#[macro_export]
macro_rules! replace_memory_functions {
    () => {
        ::std::arch::global_asm!(
            ".globl memcpy, memmove, memcmp, bcmp",
            "memcpy: memmove: jmp {copy}",
            "memcmp: bcmp: jmp {compare}",
            copy = sym $crate::os::memory::copy,
            compare = sym $crate::os::memory::compare,
        );
    };
}

/// Copies `count` bytes, and returns `to`. The ranges may overlap.
///
/// # Safety
/// `from` must be readable and `to` writable for `count` bytes.
#[unsafe(naked)]
pub unsafe extern "C" fn copy(to: *mut u8, from: *const u8, count: usize) -> *mut u8 {
    // rdi = to, rsi = from, rdx = count. Up to 64 bytes, the head and the tail are loaded before either is stored.
    naked_asm!(
        "mov rax, rdi",
        "cmp rdx, 16; jae 5f",
        "cmp edx, 8; jae 4f",
        "cmp edx, 4; jae 3f",
        "test edx, edx; jz 2f",
        // 1 to 3: the first, middle and last byte.
        "mov ecx, edx; shr ecx, 1",
        "movzx r8d, byte ptr [rsi]; movzx r9d, byte ptr [rsi + rcx]; movzx esi, byte ptr [rsi + rdx - 1]",
        "mov [rdi], r8b; mov [rdi + rcx], r9b; mov [rdi + rdx - 1], sil",
        "2: ret",
        // 4 to 7
        "3: mov ecx, [rsi]; mov esi, [rsi + rdx - 4]",
        "mov [rdi], ecx; mov [rdi + rdx - 4], esi; ret",
        // 8 to 15
        "4: mov rcx, [rsi]; mov rsi, [rsi + rdx - 8]",
        "mov [rdi], rcx; mov [rdi + rdx - 8], rsi; ret",
        // 16 and more: xmm0 to xmm3 keep 32 bytes of each end, which are stored last.
        "5: movups xmm0, [rsi]; movups xmm3, [rsi + rdx - 16]",
        "cmp rdx, 32; jbe 7f",
        "movups xmm1, [rsi + 16]; movups xmm2, [rsi + rdx - 32]",
        "cmp rdx, 64; ja 8f",
        "6: movups [rax + 16], xmm1; movups [rax + rdx - 32], xmm2",
        "7: movups [rax], xmm0; movups [rax + rdx - 16], xmm3; ret",
        // The middle. r8 is the offset of the tail.
        "8: lea r8, [rdx - 32]",
        "mov rcx, rdi; sub rcx, rsi; cmp rcx, rdx; jb 23f",
        // Forwards, from the offset rcx (1 to 32) at which `to` is aligned.
        "mov ecx, edi; not ecx; and ecx, 31; inc ecx",
        "cmp rdx, {rep_min}; jae 22f",
        "9: movups xmm4, [rsi + rcx]; movups xmm5, [rsi + rcx + 16]",
        "movups [rdi + rcx], xmm4; movups [rdi + rcx + 16], xmm5",
        "add rcx, 32; cmp rcx, r8; jb 9b",
        "jmp 6b",
        // `rep` is slow if the ranges overlap closely.
        "22: mov r9, rsi; sub r9, rdi; cmp r9, 64; jb 9b",
        "add rdi, rcx; add rsi, rcx; neg rcx; add rcx, rdx; shr rcx, 3",
        "rep movsq",
        "jmp 6b",
        // Backwards, because `to` lies inside the source.
        "23: sub r8, 32",
        "movups xmm4, [rsi + r8]; movups xmm5, [rsi + r8 + 16]",
        "movups [rdi + r8], xmm4; movups [rdi + r8 + 16], xmm5",
        "cmp r8, 32; ja 23b",
        "jmp 6b",
        rep_min = const REP_BYTES_MIN,
    )
}

/// Compares `count` bytes, and returns the difference of the first two that differ, or 0.
///
/// # Safety
/// Both pointers must be readable for `count` bytes.
#[unsafe(naked)]
pub unsafe extern "C" fn compare(left: *const u8, right: *const u8, count: usize) -> i32 {
    // rdi = left, rsi = right, rdx = count, rcx = the offset.
    naked_asm!(
        "xor ecx, ecx",
        "cmp rdx, 8; jb 5f",
        // By words. The last one, at rdx, may overlap the one before it.
        "sub rdx, 8",
        "2: mov rax, [rdi + rcx]; xor rax, [rsi + rcx]; jnz 4f",
        "add rcx, 8; cmp rcx, rdx; jb 2b",
        "mov rcx, rdx",
        "mov rax, [rdi + rcx]; xor rax, [rsi + rcx]; jnz 4f",
        "3: ret",
        // The lowest set bit is in the first byte that differs.
        "4: bsf rax, rax; shr eax, 3; add rcx, rax; jmp 6f",
        // By bytes.
        "5: xor eax, eax; test edx, edx; jz 3b",
        "6: movzx eax, byte ptr [rdi + rcx]; movzx r8d, byte ptr [rsi + rcx]",
        "sub eax, r8d; jnz 3b",
        "inc ecx; cmp ecx, edx; jb 6b",
        "ret",
    )
}

#[cfg(test)]
mod tests {
    use rustix::mm::{MapFlags, MprotectFlags, ProtFlags, mmap_anonymous, mprotect};

    use super::*;

    const BYTES: usize = 8192;

    /// Returns memory between two pages that end the process when touched.
    fn guarded() -> &'static mut [u8] {
        const PAGE: usize = 4096;
        // SAFETY: the mapping is new and never removed, and the slice is its accessible part.
        unsafe {
            let all =
                mmap_anonymous(std::ptr::null_mut(), BYTES + 2 * PAGE, ProtFlags::empty(), MapFlags::PRIVATE);
            let inner = all.unwrap().byte_add(PAGE);
            mprotect(inner, BYTES, MprotectFlags::READ | MprotectFlags::WRITE).unwrap();
            std::slice::from_raw_parts_mut(inner.cast(), BYTES)
        }
    }

    #[test]
    fn copies_like_the_c_library_at_every_alignment_and_overlap() {
        let (memory, pattern) = (guarded(), (0..BYTES).map(|at| (at % 251) as u8).collect::<Vec<_>>());
        for count in (0..200).chain(REP_BYTES_MIN - 2..REP_BYTES_MIN + 34).chain([4096, 8000]) {
            let last = BYTES - count;
            let places = (0..70).chain([count.saturating_sub(1).min(last), count.min(last)]);
            for one in places.flat_map(|at| [at, last - at]) {
                for (from, to) in [0, 13, last].into_iter().flat_map(|other| [(one, other), (other, one)]) {
                    memory.copy_from_slice(&pattern);
                    let (mut expected, start) = (pattern.clone(), memory.as_mut_ptr());
                    expected.copy_within(from..from + count, to);
                    // SAFETY: both ranges are inside `memory`.
                    let result = unsafe { copy(start.add(to), start.add(from), count) };
                    assert!(
                        *memory == *expected && result == start.wrapping_add(to),
                        "{count} from {from} to {to}"
                    );
                }
            }
        }
    }

    #[test]
    fn the_first_difference_decides_a_comparison() {
        let memory = guarded();
        for count in 0..100 {
            for first in 0..=count {
                for (low, high) in [(0, 1), (0, 0x80), (0x7f, 0xff)] {
                    let (left, right) = memory.split_at_mut(BYTES - count);
                    for at in 0..count {
                        (left[at], right[at]) = match at.cmp(&first) {
                            std::cmp::Ordering::Less => (at as u8, at as u8),
                            std::cmp::Ordering::Equal => (low, high),
                            std::cmp::Ordering::Greater => (high, low),
                        };
                    }
                    for (one, other) in [(&left[..count], &*right), (&*right, &left[..count])] {
                        // SAFETY: both have `count` bytes.
                        let result = unsafe { compare(one.as_ptr(), other.as_ptr(), count) };
                        assert_eq!(result.cmp(&0), one.cmp(other), "{first} of {count}");
                    }
                }
            }
        }
    }
}
