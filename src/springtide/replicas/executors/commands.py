"""Executor that runs one command to observe members and another to scale them.

The scale command reads its input from the environment and must be idempotent. Exit code 0 means
done or in progress, 75 an unknown outcome, and any other no effect.
"""

import msgspec

from springtide.replicas.executors.errors import (
    ActionFailedError,
    ObservationError,
    OutcomeUnknownError,
)
from springtide.replicas.executors.subprocesses import run
from springtide.replicas.model.execution import MemberObservation, ScaleRequest
from springtide.replicas.wire.observations import read_observation
from springtide.wire.errors import MalformedObjectError

EX_TEMPFAIL = 75
"""From sysexits.h."""


class CommandExecutorConfig(msgspec.Struct, frozen=True, kw_only=True):
    workload: str
    command: tuple[str, ...]
    observe: tuple[str, ...]
    timeout_s: float = 10.0


class CommandExecutor:
    def __init__(self, config: CommandExecutorConfig) -> None:
        self._config = config

    async def observe(self) -> MemberObservation:
        command = self._config.observe
        try:
            completed = await run(command, environ=self._environ, timeout_s=self._config.timeout_s)
        except (ActionFailedError, OutcomeUnknownError) as error:
            raise ObservationError(str(error)) from error
        if completed.code:
            raise ObservationError(f"{command[0]} exited with {completed.code}{completed.excerpt}.")
        try:
            return read_observation(completed.stdout)
        except MalformedObjectError as error:
            raise ObservationError(f"The output of {command[0]} cannot be read: {error}") from error

    async def scale(self, order: ScaleRequest) -> None:
        environ = {
            **self._environ,
            "HPA_GENERATION": str(order.generation),
            "HPA_DESIRED": str(order.desired),
            "HPA_CURRENT": str(order.current),
            "HPA_KEEP": ",".join(map(str, order.keep)),
        }
        command = self._config.command
        completed = await run(command, environ=environ, timeout_s=self._config.timeout_s)
        if completed.code < 0 or completed.code == EX_TEMPFAIL:
            raise OutcomeUnknownError(
                f"{command[0]} exited with {completed.code}{completed.excerpt}."
            )
        if completed.code:
            raise ActionFailedError(
                f"{command[0]} exited with {completed.code}{completed.excerpt}."
            )

    @property
    def _environ(self) -> dict[str, str]:
        return {"HPA_WORKLOAD": self._config.workload}
