"""Opens what it takes to consult scheduler extenders during one plan, and closes it.

Without `Calls` nobody is called. Whatever speaks HTTP is loaded only if somebody is.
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
from springtide.state.extenders.request_bodies import RequestBodyCache
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput

_NULL_LOGGER: Final = NullLogger()


class ExtenderClients(msgspec.Struct, frozen=True, kw_only=True):
    """Whom to ask and how pods look to them, None if nobody is asked, and what came of it."""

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
    """Give what a plan needs to ask extenders as long as it runs.

    Raises InvalidDocument for an extender that cannot be called as it is configured.
    """
    who = classify_extenders(found.scheduler, families)
    concerned = [
        (index, each)
        for index, each in who.others
        if count_managed_pods(who, each, picture.waiting)
    ]
    if allowed is None:
        yield assume_extenders_agree(found, picture, families)
    elif not concerned:
        is_configured = found.scheduler is not None
        yield ExtenderClients(
            account=lambda: summarize_called(who, picture.waiting, (), is_configured=is_configured)
        )
    else:
        with ExitStack() as stack:
            yield _open_clients(
                found,
                picture,
                who,
                concerned,
                allowed=allowed,
                clock=clock,
                tell=tell,
                stack=stack,
            )


def _open_clients(
    found: DecodedInput,
    picture: ClusterSnapshot,
    who: ConfiguredExtenders,
    concerned: list[tuple[int, Extender]],
    *,
    allowed: ExtenderCallOptions,
    clock: Clock,
    tell: VerboseLogger,
    stack: ExitStack,
) -> ExtenderClients:
    # Loading it takes as long as a small plan, which mostly calls nobody.
    from springtide.edge.http import BatchClient  # noqa: PLC0415
    from springtide.state.extenders import http_filter  # noqa: PLC0415

    given = found.scheduler
    assert given is not None
    bodies = RequestBodyCache(
        found.raws,
        stored=frozenset(pod.key for pod in found.pods),
        templates=[
            group.template for group in picture.groups if isinstance(group.template, NodeTemplate)
        ],
        concerns=lambda spec: any(who.is_interested(each, spec) for _, each in concerned),
    )
    caller = http_filter.ExtenderCallContext(
        found=who, bodies=bodies, budget=CallBudget(allowed), clock=clock, tell=tell
    )
    servers = [
        http_filter.http_target(index, each, given, allowed=allowed) for index, each in concerned
    ]
    members = [
        http_filter.HttpFilter(each, stack.enter_context(BatchClient(server)), caller)
        for (_, each), server in zip(concerned, servers, strict=True)
    ]
    extenders = ExtenderChain(members)

    def account() -> ExtenderSummary:
        tallies = [
            ExtenderCallStats(
                extender=each.extender, calls=each.calls, failures=extenders.failures[each]
            )
            for each in members
        ]
        return summarize_called(who, picture.waiting, tallies, is_configured=True)

    return ExtenderClients(
        account=account,
        extenders=extenders,
        appearance=bodies.appearance,
        problems=tuple(
            http_filter.unverified_tls_problem(index, given)
            for index, each in concerned
            if http_filter.skips_verification(each)
        ),
    )
