"""Counts the calls of the package's own functions."""

import cProfile
import signal
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import msgspec

import springtide

PACKAGE = f"{Path(springtide.__file__).parent}/"
BUSIEST_MAX = 12
POLL_S = 0.2
"""The CPU time between two comparisons with the number of calls at which a case is stopped."""
ANNOTATIONS = "__annotate__"
"""Python evaluates annotations in functions of this name, which do none of the work."""


class Measurement(msgspec.Struct, frozen=True, kw_only=True):
    """`busiest` lists the functions with the most calls. `error` says why the count is void."""

    calls: int = 0
    busiest: list[tuple[str, int]] = []
    is_stopped: bool = False
    error: str = ""


class CallCounter:
    """Counts inside a `with` block, and passes the result to `stop` soon after `calls_max`."""

    def __init__(self, calls_max: int | None, stop: Callable[[Measurement], object]) -> None:
        self._profile = cProfile.Profile(builtins=False, subcalls=False)
        self._calls_max = calls_max
        self._stop = stop

    def __enter__(self) -> None:
        if self._calls_max is not None:
            signal.signal(signal.SIGPROF, self._poll)
            signal.setitimer(signal.ITIMER_PROF, POLL_S)
        self._profile.enable()

    def __exit__(self, *_exception: object) -> None:
        self._profile.disable()
        signal.signal(signal.SIGPROF, signal.SIG_IGN)

    def measurement(self) -> Measurement:
        calls = Counter[str]()
        for entry in self._profile.getstats():
            code = entry.code
            # Some built-in functions are listed too, by their names.
            if isinstance(code, str):
                continue
            if code.co_filename.startswith(PACKAGE) and code.co_name != ANNOTATIONS:
                path = code.co_filename.removeprefix(PACKAGE)
                calls[f"{path}:{code.co_firstlineno} {code.co_qualname}"] += entry.callcount
        return Measurement(calls=calls.total(), busiest=calls.most_common(BUSIEST_MAX))

    def _poll(self, *_signal: object) -> None:
        so_far = self.measurement()
        if so_far.calls > self._calls_max:
            self._stop(msgspec.structs.replace(so_far, is_stopped=True))
        signal.setitimer(signal.ITIMER_PROF, POLL_S)
