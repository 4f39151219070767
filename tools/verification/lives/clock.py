"""A life's clock, which runs with the real one and jumps over waits."""

import re
import time
from datetime import UTC, datetime
from typing import Any

from tools.verification.api import Object

_TIMESTAMP = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d+)?Z")


def real_s() -> float:
    return time.time()  # noqa: TID251 - the control plane's timestamps come from it


def timestamp(seconds: float) -> str:
    return datetime.fromtimestamp(int(seconds), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def seconds_of(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


class Clock:
    def __init__(self, min_ready_s: int = 0) -> None:
        self._min_ready_s = min_ready_s
        self._jumps: list[tuple[int, int]] = []

    @property
    def now_s(self) -> float:
        return self.virtual_s(real_s())

    def jump(self, length_s: int) -> None:
        """Timestamps have whole seconds, so nothing may have happened yet in this one."""
        self._jumps.append((int(real_s()), length_s))

    def virtual_s(self, seconds: float) -> float:
        return seconds + sum(length_s for at_s, length_s in self._jumps if at_s <= seconds)

    def translate(self, item: Object) -> Object:
        """Return a copy of an object with the times of this clock."""
        result = self._translate(item)
        metadata = item["metadata"]
        if grace_s := metadata.get("deletionGracePeriodSeconds"):
            # This one lies ahead, so it moves with the request to delete.
            asked_s = self.virtual_s(seconds_of(metadata["deletionTimestamp"]) - grace_s)
            result["metadata"]["deletionTimestamp"] = timestamp(asked_s + grace_s)
        if item["kind"] == "Pod":
            for index, condition in enumerate(item["status"].get("conditions", ())):
                # The kubelet backdates readiness, so that the controllers end `minReadySeconds`.
                if condition["lastTransitionTime"] < metadata["creationTimestamp"]:
                    ready_s = seconds_of(condition["lastTransitionTime"]) + self._min_ready_s
                    translated = result["status"]["conditions"][index]
                    translated["lastTransitionTime"] = timestamp(self.virtual_s(ready_s))
        return result

    def _translate(self, value: Any) -> Any:
        if isinstance(value, dict):
            return {key: self._translate(item) for key, item in value.items()}
        if isinstance(value, list):
            return [self._translate(item) for item in value]
        if isinstance(value, str) and (match := _TIMESTAMP.fullmatch(value)):
            whole = timestamp(self.virtual_s(seconds_of(f"{match[1]}Z")))
            return f"{whole[:-1]}{match[2] or ''}Z"
        return value
