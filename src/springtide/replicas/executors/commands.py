"""Numbers as commands: one says which members there are, another has to make it so many.

The command finds what is wanted in its environment, and must do the same twice without a second effect. Exit
codes: 0 it is done or under way, 75 nobody knows, any other it had no effect.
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
"""What programs of old end with when somebody should try again."""


class CommandExecutorConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The two commands, and how long each may take."""

    workload: str
    command: tuple[str, ...]
    observe: tuple[str, ...]
    timeout_s: float = 10.0


class CommandExecutor:
    """Scales by a command."""

    def __init__(self, called: CommandExecutorConfig) -> None:
        self._called = called

    async def observe(self) -> MemberObservation:
        """Return what the one command prints."""
        command = self._called.observe
        try:
            finished = await run(command, environ=self._environ, timeout_s=self._called.timeout_s)
        except (ActionFailedError, OutcomeUnknownError) as fault:
            raise ObservationError(str(fault)) from fault
        if finished.code:
            raise ObservationError(f"{command[0]} ended with {finished.code}{finished.words}.")
        try:
            return read_observation(finished.output)
        except MalformedObjectError as fault:
            raise ObservationError(f"What {command[0]} prints cannot be read: {fault}") from fault

    async def scale(self, order: ScaleRequest) -> None:
        """Run the other command."""
        environ = {
            **self._environ,
            "HPA_GENERATION": str(order.generation),
            "HPA_DESIRED": str(order.desired),
            "HPA_CURRENT": str(order.current),
            "HPA_KEEP": ",".join(map(str, order.keep)),
        }
        command = self._called.command
        finished = await run(command, environ=environ, timeout_s=self._called.timeout_s)
        if finished.code < 0 or finished.code == EX_TEMPFAIL:
            raise OutcomeUnknownError(f"{command[0]} ended with {finished.code}{finished.words}.")
        if finished.code:
            raise ActionFailedError(f"{command[0]} ended with {finished.code}{finished.words}.")

    @property
    def _environ(self) -> dict[str, str]:
        return {"HPA_WORKLOAD": self._called.workload}
