"""A plugin of pytest that supplies the Linux system calls which some builds of Python lack."""

import ctypes
import os
import signal

LIBC = ctypes.CDLL(None, use_errno=True)
MFD_CLOEXEC = 1


def checked(result):
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result


def pytest_configure():
    os.memfd_create = lambda name: checked(LIBC.memfd_create(os.fsencode(name), MFD_CLOEXEC))
    os.pidfd_open = lambda pid, flags=0: checked(LIBC.pidfd_open(pid, flags))
    signal.pidfd_send_signal = lambda handle, number: checked(
        LIBC.pidfd_send_signal(handle, int(number), None, 0)
    )
