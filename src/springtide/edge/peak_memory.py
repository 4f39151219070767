"""Peak resident memory of this process."""

import contextlib
import resource
from pathlib import Path
from typing import Final

_STATUS: Final = Path("/proc/self/status")
_CLEAR_REFS: Final = Path("/proc/self/clear_refs")
_PEAK: Final = "VmHWM:"
_KIB: Final = 1024


def peak_mib() -> float:
    """Return the peak RSS since the last `reset_peak`, where that is supported."""
    with contextlib.suppress(OSError, StopIteration):
        lines = _STATUS.read_text(encoding="ascii").splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(_PEAK)) / _KIB
    # Without /proc (macOS), this is the peak since start-up, in bytes.
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / _KIB**2


def reset_peak() -> None:
    """Reset the peak to the current RSS, on Linux."""
    with contextlib.suppress(OSError):
        _CLEAR_REFS.write_text("5", encoding="ascii")
