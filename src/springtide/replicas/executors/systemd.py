"""Executor for systemd template units: member 3 of `chat@.service` is `chat@3.service`.

The unit's `TimeoutStopSec` still applies; the executor cannot override it.
"""

import re
from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.replicas.executors.errors import ActionFailedError, ObservationError
from springtide.replicas.executors.subprocesses import run
from springtide.replicas.model.execution import InstanceState, MemberInstance, MemberObservation

PROGRAM: Final = "systemctl"
_STATES: Final = {
    "active": InstanceState.RUNNING,
    "reloading": InstanceState.RUNNING,
    "refreshing": InstanceState.RUNNING,
    "activating": InstanceState.STARTING,
    "deactivating": InstanceState.STOPPING,
}
"""A unit in any other state has stopped, unless it has a queued job."""
_NUMBER: Final = re.compile(r"[1-9][0-9]{0,8}")


class SystemdExecutorConfig(msgspec.Struct, frozen=True, kw_only=True):
    """`environ` is passed to `systemctl`, which may need it to find a user's manager."""

    template: str
    is_of_user: bool = False
    timeout_s: float = 10.0
    environ: Mapping[str, str] = {}

    def unit(self, instance: str) -> str:
        before, at, after = self.template.partition("@")
        return f"{before}{at}{instance}{after}"


class SystemdExecutor:
    def __init__(self, config: SystemdExecutorConfig) -> None:
        self._config = config

    async def observe(self) -> MemberObservation:
        pattern = self._config.unit("*")
        try:
            output = await self._systemctl("show", "--property=Id,ActiveState,Job", "--", pattern)
        except ActionFailedError as error:
            raise ObservationError(str(error)) from error
        blocks = output.decode(errors="replace").strip().split("\n\n")
        members = [self._node(block) for block in blocks if block]
        nodes = tuple(sorted((member for member in members if member), key=lambda node: node.index))
        return MemberObservation(replicas=len(nodes), nodes=nodes)

    async def start(self, index: int) -> None:
        """Start the unit and wait for the job to finish."""
        await self._systemctl("start", "--", self._config.unit(str(index)))

    async def stop(self, index: int) -> None:
        await self._systemctl("stop", "--no-block", "--", self._config.unit(str(index)))

    async def kill(self, index: int) -> None:
        await self._systemctl("kill", "--signal=SIGKILL", "--", self._config.unit(str(index)))

    async def _systemctl(self, *arguments: str) -> bytes:
        scope = ("--user",) if self._config.is_of_user else ()
        command = (PROGRAM, *scope, "--no-ask-password", *arguments)
        completed = await run(
            command, environ=self._config.environ, timeout_s=self._config.timeout_s
        )
        if completed.code:
            description = f"{PROGRAM} {arguments[0]} {arguments[-1]}"
            raise ActionFailedError(
                f"{description} exited with {completed.code}{completed.excerpt}."
            )
        return completed.stdout

    def _node(self, block: str) -> MemberInstance | None:
        properties = dict(line.partition("=")[::2] for line in block.splitlines())
        name = properties.get("Id", "")
        before, after = self._config.unit("\n").split("\n")
        instance = name.removeprefix(before).removesuffix(after)
        if name != self._config.unit(instance) or not _NUMBER.fullmatch(instance):
            return None
        state = _STATES.get(properties.get("ActiveState", ""))
        if state is None and properties.get("Job", "0") not in ("", "0"):
            state = InstanceState.STARTING
        return None if state is None else MemberInstance(id=name, index=int(instance), state=state)
