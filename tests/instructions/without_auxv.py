"""Executes a command in which prctl(PR_GET_AUXV) fails, as it does before Linux 6.4.

Valgrind hides the vDSO from its guest but passes this call through, so rustix would find the vDSO's address and crash in it.
When the call fails, rustix reads /proc/self/auxv, which Valgrind emulates.
"""

import ctypes
import errno
import os
import platform
import struct
import sys

PRCTL_SYSCALL = {"x86_64": 157, "aarch64": 167}
PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, PR_GET_AUXV, SECCOMP_MODE_FILTER = 22, 38, 0x41555856, 2
LOAD_WORD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
RETURN_ERRNO, RETURN_ALLOW = 0x0005_0000, 0x7FFF_0000
# Offsets in struct seccomp_data.
SYSCALL_NUMBER, FIRST_ARGUMENT = 0, 16


def main() -> None:
    # Each instruction is an opcode, how many instructions to skip if true and if false, and an operand.
    instructions = [
        (LOAD_WORD, 0, 0, SYSCALL_NUMBER),
        (JUMP_IF_EQUAL, 0, 3, PRCTL_SYSCALL[platform.machine()]),
        (LOAD_WORD, 0, 0, FIRST_ARGUMENT),
        (JUMP_IF_EQUAL, 0, 1, PR_GET_AUXV),
        (RETURN, 0, 0, RETURN_ERRNO | errno.EINVAL),
        (RETURN, 0, 0, RETURN_ALLOW),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in instructions))
    program = ctypes.create_string_buffer(struct.pack("HP", len(instructions), ctypes.addressof(code)))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = [ctypes.c_int, *[ctypes.c_ulong] * 4]
    if prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(program), 0, 0):
        sys.exit(f"cannot install the seccomp filter: {os.strerror(ctypes.get_errno())}")
    os.execvp(sys.argv[1], sys.argv[1:])


if __name__ == "__main__":
    main()
