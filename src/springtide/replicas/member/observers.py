"""Application callbacks that report load on each metric collection.

An observer is a plain function that returns a number or several labeled values. It runs in the
collecting thread and must not block; with `is_blocking=True` it runs in its own thread and its last
result is used. Invalid, failed and slow samples are skipped and counted.
"""

import inspect
import math
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Final, TypeAlias

import msgspec

from springtide.base.clock import Clock
from springtide.replicas.engine.metric_names import label_name

OBSERVERS_MAX: Final = 256
SERIES_MAX: Final = 100
"""Limit on distinct label sets per policy over the life of the process."""
LABELS_MAX: Final = 8
OBSERVE_S_MAX: Final = 1.0
"""Samples of slower observers are skipped."""
STALE_S_MAX: Final = 60.0
"""Maximum age of a blocking observer's last result."""
_NO_INTEGER: Final = -(2**63)
"""Sentinel for "no value" in other implementations."""

Labels: TypeAlias = tuple[tuple[str, str], ...]


class Observed(msgspec.Struct, frozen=True):
    """A labeled sample."""

    value: int | float
    labels: Mapping[str, str] = {}


ObserverResult: TypeAlias = int | float | Iterable[Observed] | None
Observe: TypeAlias = Callable[[], ObserverResult]
Spawn: TypeAlias = Callable[[Callable[[], None]], None]


def in_thread(work: Callable[[], None]) -> None:
    """Run `work` in a daemon thread."""
    threading.Thread(target=work, name="springtide-observer", daemon=True).start()


class _SkippedSampleError(Exception):
    """The message is the `reason` label of the skip counter."""


class _Observer(msgspec.Struct, eq=False):
    function: Observe
    labels: Labels
    is_blocking: bool
    is_running: bool = False
    last_result: tuple[float, list[tuple[Labels, float]]] | None = None


class Observers:
    """A thread-safe registry of observers."""

    def __init__(self, clock: Clock, *, spawn: Spawn = in_thread) -> None:
        self._clock = clock
        self._spawn = spawn
        self._lock = threading.Lock()
        self._observers: dict[str, dict[Labels, _Observer]] = {}
        self._series: dict[str, set[Labels]] = {}
        self._skipped: Counter[tuple[str, str]] = Counter()

    def add(
        self,
        policy: str,
        function: Observe,
        *,
        labels: Mapping[str, str] | None = None,
        is_blocking: bool = False,
    ) -> Callable[[], None]:
        """Add an observer for a policy's metric; return a function that removes it.

        It replaces any observer with the same policy and labels, so it can be added again after a
        reload.
        """
        if inspect.iscoroutinefunction(function):
            raise ValueError(
                f"The observer of {policy} is a coroutine function; use a plain function that "
                "returns immediately."
            )
        key = _labels(labels or {}, policy)
        observer = _Observer(function, key, is_blocking)
        with self._lock:
            existing = self._observers.get(policy, {})
            count = sum(len(observers) for observers in self._observers.values())
            if key not in existing and count >= OBSERVERS_MAX:
                raise ValueError(
                    f"The limit of {OBSERVERS_MAX} observers is reached; remove some first."
                )
            self._observers[policy] = {**existing, key: observer}

        def remove() -> None:
            with self._lock:
                current = self._observers.get(policy, {})
                if current.get(key) is observer:
                    self._observers[policy] = {k: v for k, v in current.items() if k != key}

        return remove

    def has(self, policy: str) -> bool:
        return bool(self._observers.get(policy))

    def skipped(self) -> dict[tuple[str, str], int]:
        """Return the counts of skipped samples by policy and reason."""
        with self._lock:
            return dict(self._skipped)

    def samples(self, policy: str) -> list[tuple[Labels, float]]:
        """Run a policy's observers and return one sample per label set."""
        samples: dict[Labels, float] = {}
        for observer in list(self._observers.get(policy, {}).values()):
            try:
                result = (
                    self._last_result(policy, observer)
                    if observer.is_blocking
                    else self._call_observer(policy, observer)
                )
            except _SkippedSampleError as skip:
                self._skip(policy, str(skip))
                continue
            for labels, value in result:
                if labels not in samples and self._admit_series(policy, labels):
                    samples[labels] = value
                else:
                    self._skip(policy, "refused")
        return list(samples.items())

    def _call_observer(self, policy: str, observer: _Observer) -> list[tuple[Labels, float]]:
        started_s = self._clock.monotonic_s()
        try:
            result = _read(observer, policy)
        except Exception as error:
            raise _SkippedSampleError("failed") from error
        if self._clock.monotonic_s() - started_s > OBSERVE_S_MAX:
            raise _SkippedSampleError("slow")
        return result

    def _last_result(self, policy: str, observer: _Observer) -> list[tuple[Labels, float]]:
        """Return a blocking observer's last result and start a refresh."""
        with self._lock:
            is_idle, observer.is_running = not observer.is_running, True
        if is_idle:
            self._spawn(lambda: self._refresh(policy, observer))
        result = observer.last_result
        if result is not None and self._clock.monotonic_s() - result[0] <= STALE_S_MAX:
            return result[1]
        if is_idle:
            return []
        raise _SkippedSampleError("slow")

    def _refresh(self, policy: str, observer: _Observer) -> None:
        try:
            observer.last_result = (self._clock.monotonic_s(), _read(observer, policy))
        except Exception:  # noqa: BLE001 - any error of the application means no value
            observer.last_result = None
            self._skip(policy, "failed")
        finally:
            observer.is_running = False

    def _admit_series(self, policy: str, labels: Labels) -> bool:
        with self._lock:
            series = self._series.setdefault(policy, set())
            if labels in series:
                return True
            if len(series) >= SERIES_MAX:
                return False
            series.add(labels)
            return True

    def _skip(self, policy: str, reason: str) -> None:
        with self._lock:
            self._skipped[policy, reason] += 1


def _read(observer: _Observer, policy: str) -> list[tuple[Labels, float]]:
    """Call the observer and drop NaN and sentinel values. Exceptions propagate."""
    result = observer.function()
    if result is None:
        return []
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(f"The observer of {policy} must return a number, not a coroutine.")
    if isinstance(result, int | float):
        result = (Observed(result),)
    # One extra sample is enough to detect that the limit is exceeded.
    return [
        (_labels({**dict(observer.labels), **sample.labels}, policy), float(sample.value))
        for sample in islice(result, SERIES_MAX + 1)
        if _is_number(sample.value)
    ]


def _is_number(value: float) -> bool:
    return value != _NO_INTEGER and not math.isnan(value)


def _labels(labels: Mapping[str, str], policy: str) -> Labels:
    if len(labels) > LABELS_MAX:
        raise ValueError(
            f"The observer of {policy} has {len(labels)} labels; the limit is {LABELS_MAX}."
        )
    return tuple(sorted((label_name(name), str(value)) for name, value in labels.items()))
