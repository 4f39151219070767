"""Opens and closes the extender clients of one plan.

Without `ExtenderCallOptions`, no extender is called and the HTTP library is not imported.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Final

import msgspec

from springtide.base.clock import Clock
from springtide.base.verbosity import NullLogger, VerboseLogger
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.extenders import ExtenderChain
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.scheduler_config import Extender
from springtide.state.extenders.call_budget import CallBudget, ExtenderCallOptions
from springtide.state.extenders.classification import (
    ConfiguredExtenders,
    ExtenderCallStats,
    ExtenderSummary,
    classify_extenders,
    count_managed_pods,
    summarize_assumed,
    summarize_called,
)
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput

_NULL_LOGGER: Final = NullLogger()


class ExtenderClients(msgspec.Struct, frozen=True, kw_only=True):
    """The clients and their pod key function, or None; `account` summarizes the calls."""

    account: Callable[[], ExtenderSummary]
    extenders: ExtenderChain | None = None
    appearance: Callable[[Pod], str] | None = None
    problems: tuple[InputProblem, ...] = ()


def assume_extenders_agree(
    found: DecodedInput, picture: ClusterSnapshot, families: Mapping[str, DeviceFamily]
) -> ExtenderClients:
    """Return no clients: every configured extender is assumed to accept every node."""
    extenders = classify_extenders(found.scheduler, families)
    return ExtenderClients(account=lambda: summarize_assumed(extenders, picture.waiting))


@contextmanager
def open_extenders(
    found: DecodedInput,
    picture: ClusterSnapshot,
    families: Mapping[str, DeviceFamily],
    *,
    allowed: ExtenderCallOptions | None,
    clock: Clock,
    tell: VerboseLogger = _NULL_LOGGER,
) -> Iterator[ExtenderClients]:
    """Yield clients for the extenders that manage pending pods.

    Raises a document error for an extender with unusable settings.
    """
    configured = classify_extenders(found.scheduler, families)
    relevant = [
        (index, each)
        for index, each in configured.others
        if count_managed_pods(configured, each, picture.waiting)
    ]
    if allowed is None:
        yield assume_extenders_agree(found, picture, families)
    elif not relevant:
        is_configured = found.scheduler is not None
        yield ExtenderClients(
            account=lambda: summarize_called(
                configured, picture.waiting, (), is_configured=is_configured
            )
        )
    else:
        with ExitStack() as stack:
            yield _open_clients(
                found,
                picture,
                configured,
                relevant,
                allowed=allowed,
                clock=clock,
                tell=tell,
                stack=stack,
            )


def _open_clients(
    found: DecodedInput,
    picture: ClusterSnapshot,
    configured: ConfiguredExtenders,
    relevant: list[tuple[int, Extender]],
    *,
    allowed: ExtenderCallOptions,
    clock: Clock,
    tell: VerboseLogger,
    stack: ExitStack,
) -> ExtenderClients:
    # Imported late: it takes as long as a small plan, and most plans call no extender.
    from springtide.edge.http import BatchClient  # noqa: PLC0415
    from springtide.state.extenders import http_filter, request_bodies  # noqa: PLC0415

    given = found.scheduler
    assert given is not None
    bodies = request_bodies.RequestBodyCache(
        found.raws,
        stored=frozenset(pod.key for pod in found.pods),
        templates=[
            group.template for group in picture.groups if isinstance(group.template, NodeTemplate)
        ],
        concerns=lambda spec: any(configured.is_interested(each, spec) for _, each in relevant),
    )
    caller = http_filter.ExtenderCallContext(
        found=configured, bodies=bodies, budget=CallBudget(allowed), clock=clock, tell=tell
    )
    servers = [
        http_filter.http_target(index, each, given, allowed=allowed) for index, each in relevant
    ]
    members = [
        http_filter.HttpFilter(each, stack.enter_context(BatchClient(server)), caller)
        for (_, each), server in zip(relevant, servers, strict=True)
    ]
    extenders = ExtenderChain(members)

    def account() -> ExtenderSummary:
        tallies = [
            ExtenderCallStats(
                extender=each.extender, calls=each.calls, failures=extenders.failures[each]
            )
            for each in members
        ]
        return summarize_called(configured, picture.waiting, tallies, is_configured=True)

    return ExtenderClients(
        account=account,
        extenders=extenders,
        appearance=bodies.appearance,
        problems=tuple(
            http_filter.unverified_tls_problem(index, given)
            for index, each in relevant
            if http_filter.skips_verification(each)
        ),
    )
