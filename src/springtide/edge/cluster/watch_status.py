"""The health of one watch, as its events report it."""

from springtide.edge.cluster.changes import InformerEvent, Interrupted, Resumed, Skipped, Synced
from springtide.edge.cluster.errors import (
    ClusterError,
    ForbiddenError,
    NotServedError,
    UnauthorizedError,
)
from springtide.edge.json_log import Log


class WatchStatus:
    """`is_synced` stays set after the first complete list, and `error` until the watch recovers.

    An optional kind that the cluster does not serve counts as synced and empty, and so does one
    that `may_be_forbidden` and is, or that `may_fail` and does. The `log` gets skipped objects,
    recoveries, and each failure that is of another kind than the one before.
    """

    def __init__(
        self,
        name: str,
        *,
        is_optional: bool = False,
        may_be_forbidden: bool = False,
        may_fail: bool = False,
        log: Log | None = None,
    ) -> None:
        self.name = name
        self.is_synced = False
        self.error: ClusterError | None = None
        self.skipped = 0
        self._failures = 0
        self._log = log
        self._is_optional = is_optional
        self._may_be_forbidden = may_be_forbidden
        self._may_fail = may_fail

    @property
    def is_forbidden(self) -> bool:
        """Return whether the kind may be forbidden, and is."""
        is_denied = isinstance(self.error, ForbiddenError)
        return (
            self._may_be_forbidden and is_denied and not isinstance(self.error, UnauthorizedError)
        )

    @property
    def is_current(self) -> bool:
        """Return whether the kind is synced and its watch is not interrupted."""
        return self.is_synced and (self.error is None or self._counts_as_empty(self.error))

    @property
    def failure(self) -> str:
        """Return the error to tell users of: a denial, or one that has outlasted a retry. Or ''."""
        if isinstance(self.error, ForbiddenError) and not isinstance(self.error, UnauthorizedError):
            return f"{self.error} Grant list and watch on {self.name}."
        return str(self.error) if self.error and self._failures > 1 else ""

    def update[T](self, event: InformerEvent[T]) -> None:
        """Record an event of the watch."""
        if self._log:
            self._report(event, self._log)
        match event:
            case Interrupted(fault=error):
                self.error, self._failures = error, event.failures
                self.is_synced |= self._counts_as_empty(error)
            case Synced():
                self.is_synced, self.error = True, None
            case Resumed():
                self.error = None
            case Skipped():
                self.skipped += 1
            case _:
                pass

    def _report[T](self, event: InformerEvent[T], log: Log) -> None:
        kind = self.name
        match event:
            case Interrupted(fault=error, failures=count) if type(error) is not type(self.error):
                is_fault = not event.is_expiry
                log("interrupted", is_fault=is_fault, kind=kind, failures=count, message=str(error))
            case Skipped(key=key, why=message):
                log("skipped", is_fault=True, kind=kind, object=key, message=message)
            case Resumed():
                log("resumed", kind=kind)
            case _:
                pass

    def _counts_as_empty(self, error: ClusterError) -> bool:
        if self._may_fail or self.is_forbidden:
            return True
        return self._is_optional and isinstance(error, NotServedError)
