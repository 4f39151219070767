"""Executes the profile controller's commands, with bounded concurrency and timeouts.

Failed commands are returned, and reissued if still needed. UID preconditions protect objects that
were recreated under the same name.
"""

import asyncio
from collections.abc import Callable, Coroutine
from hashlib import blake2b
from typing import Final, assert_never

from msgspec.structs import replace

from springtide.base.clock import WallClock
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import (
    PROFILES,
    AlreadyExistsError,
    Cluster,
    ClusterError,
    ConflictError,
    NotFoundError,
    ObjectRef,
    node_ref,
)
from springtide.edge.cluster.leadership import repeat_writes_while
from springtide.edge.json_log import Log
from springtide.engine.profiles.commands import (
    ProfileCommand,
    ProfileCommands,
    Quarantine,
    Release,
    TellNode,
    WriteStatus,
)
from springtide.model.event import KubeEvent, ObjectReference
from springtide.wire.config.profile_encoder import status_object

CONCURRENCY_MAX: Final = 8
EVENTS_NAMESPACE: Final = "default"
"""The namespace for events about cluster-scoped objects."""
_NODE_CHARS_MAX: Final = 220


class ProfileApiWriter:
    """Executes commands; `failed` counts the failures."""

    def __init__(
        self,
        cluster: Cluster,
        wall_clock: WallClock,
        *,
        component: str,
        request_timeout_s: float,
        log: Log,
    ) -> None:
        self._cluster = cluster
        self._wall_clock = wall_clock
        self._component = component
        self._request_timeout_s = request_timeout_s
        self._log = log
        self._request_slots = asyncio.Semaphore(CONCURRENCY_MAX)
        self.failed = 0

    async def execute(
        self, commands: ProfileCommands, *, may_write: Callable[[], bool]
    ) -> tuple[ProfileCommand, ...]:
        """Execute commands while `may_write()` is true; return those that did not succeed."""
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(self._try_execute(command, may_write)) for command in commands
            ]
        outcomes = zip(commands, tasks, strict=True)
        return tuple(command for command, task in outcomes if not task.result())

    async def _try_execute(self, command: ProfileCommand, may_write: Callable[[], bool]) -> bool:
        async with self._request_slots:
            if not may_write():
                return False
            try:
                async with asyncio.timeout(self._request_timeout_s):
                    with repeat_writes_while(may_write):
                        await self._dispatch(command)
            except ConflictError:
                # The object changed; the watch will deliver the update.
                return False
            except NotFoundError:
                return True
            except (ClusterError, TimeoutError) as error:
                self._fail(command, str(error) or "the request timed out")
                return False
            return True

    def _fail(self, command: ProfileCommand, message: str) -> None:
        self.failed += 1
        self._log("command_failed", is_fault=True, command=type(command).__name__, message=message)

    def _dispatch(self, command: ProfileCommand) -> Coroutine[object, object, object]:
        match command:
            case Quarantine():
                self._log("quarantined", node=command.node, profile=command.taint.value)
                return self._cluster.taint(node_ref(command.node, uid=command.uid), command.taint)
            case Release():
                self._log("released", node=command.node, profile=command.taint.value)
                return self._cluster.untaint(node_ref(command.node, uid=command.uid), command.taint)
            case WriteStatus():
                target = ObjectRef(
                    resource=PROFILES,
                    name=command.profile,
                    uid=command.uid,
                    version=command.version,
                )
                return self._cluster.patch_status(target, status_object(command.status))
            case TellNode():
                self._log(
                    "node_verified" if not command.is_warning else "node_differs",
                    node=command.node,
                    profile=command.profile,
                    reason=command.reason.value,
                    message=command.message,
                )
                return self._record_node_event(command)
            case _:
                assert_never(command)

    async def _record_node_event(self, command: TellNode) -> None:
        now = format_timestamp(self._wall_clock.unix_s())
        event = KubeEvent(
            name=_event_name(command),
            namespace=EVENTS_NAMESPACE,
            regarding=ObjectReference(kind="Node", name=command.node, uid=command.uid),
            reason=command.reason,
            message=command.message,
            component=self._component,
            first_timestamp=now,
            last_timestamp=now,
            is_warning=command.is_warning,
        )
        try:
            await self._cluster.record(event)
        except AlreadyExistsError:
            # The event exists, and its previous count is unknown.
            await self._cluster.recount(replace(event, count=2))


def _event_name(command: TellNode) -> str:
    """Return a name that is the same for one node and outcome on every replica."""
    identity = "\n".join((command.uid, command.profile, command.reason, command.message))
    digest = blake2b(identity.encode(), digest_size=8).hexdigest()
    return f"{command.node[:_NODE_CHARS_MAX].rstrip('.-')}.{digest}"
