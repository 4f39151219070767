"""The API server's time. It dates the objects, so their ages do not depend on this machine's clock."""

from datetime import UTC, datetime
from typing import Final

from springtide.base.clock import WallClock

_MONTHS: Final = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split()  # noqa: SIM905


class ServerClock:
    """A `WallClock` that follows the `Date` headers of responses, and without one is `local`."""

    def __init__(self, local: WallClock) -> None:
        self._local = local
        self._date = ""
        self._offset_s = 0.0

    def observe(self, date: str) -> None:
        """Take the header of a response that has just arrived. An invalid one is ignored."""
        if date == self._date:
            return
        self._date = date
        if (server_s := _parse_date(date)) is not None:
            self._offset_s = server_s - self._local.unix_s()

    def unix_s(self) -> float:
        return self._local.unix_s() + self._offset_s


def _parse_date(text: str) -> float | None:
    """Parse `Sun, 06 Nov 1994 08:49:37 GMT`. `email.utils` would be slow to import."""
    try:
        _, day, month, year, time, zone = text.split()
        hour, minute, second = map(int, time.split(":"))
        date = datetime(int(year), _MONTHS.index(month) + 1, int(day), hour, minute, second, 0, UTC)
    except ValueError, OverflowError:
        return None
    return date.timestamp() if zone == "GMT" else None
