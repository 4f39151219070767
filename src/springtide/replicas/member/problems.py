"""Logs the problems of a loop that retries."""

from springtide.edge.json_log import Log


class ProblemLog:
    """Logs a problem once for as long as it lasts."""

    def __init__(self, log: Log, event: str) -> None:
        self._log = log
        self._event = event
        self._message = ""

    def report(self, message: str) -> None:
        if message != self._message:
            self._log(self._event, is_fault=True, message=message)
        self._message = message

    def clear(self) -> None:
        self._message = ""
