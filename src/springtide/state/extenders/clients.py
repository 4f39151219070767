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
from springtide.model.capacity_request import virtual_owner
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
    """The extender chain and its pod key function, or None if no extender is called."""

    summarize: Callable[[], ExtenderSummary]
    chain: ExtenderChain | None = None
    pod_key: Callable[[Pod], str] | None = None
    problems: tuple[InputProblem, ...] = ()


def assume_extenders_agree(
    decoded: DecodedInput, snapshot: ClusterSnapshot, families: Mapping[str, DeviceFamily]
) -> ExtenderClients:
    """Return no clients: every configured extender is assumed to accept every node."""
    extenders = classify_extenders(decoded.scheduler, families)
    return ExtenderClients(summarize=lambda: summarize_assumed(extenders, snapshot.pending))


@contextmanager
def open_extenders(
    decoded: DecodedInput,
    snapshot: ClusterSnapshot,
    families: Mapping[str, DeviceFamily],
    *,
    options: ExtenderCallOptions | None,
    clock: Clock,
    log: VerboseLogger = _NULL_LOGGER,
) -> Iterator[ExtenderClients]:
    """Yield clients for the extenders that manage pending pods.

    Raises a document error for an extender with unusable settings.
    """
    configured = classify_extenders(decoded.scheduler, families)
    relevant = [
        (index, extender)
        for index, extender in configured.external
        if count_managed_pods(configured, extender, snapshot.pending)
    ]
    if options is None:
        yield assume_extenders_agree(decoded, snapshot, families)
    elif not relevant:
        is_configured = decoded.scheduler is not None
        yield ExtenderClients(
            summarize=lambda: summarize_called(
                configured, snapshot.pending, (), is_configured=is_configured
            )
        )
    else:
        with ExitStack() as stack:
            yield _open_clients(
                decoded,
                snapshot,
                configured,
                relevant,
                options=options,
                clock=clock,
                log=log,
                stack=stack,
            )


def _open_clients(
    decoded: DecodedInput,
    snapshot: ClusterSnapshot,
    configured: ConfiguredExtenders,
    relevant: list[tuple[int, Extender]],
    *,
    options: ExtenderCallOptions,
    clock: Clock,
    log: VerboseLogger,
    stack: ExitStack,
) -> ExtenderClients:
    # Imported late: it takes as long as a small plan, and most plans call no extender.
    from springtide.edge.http.batch_client import BatchClient  # noqa: PLC0415
    from springtide.state.extenders import http_filter, request_bodies  # noqa: PLC0415

    config = decoded.scheduler
    assert config is not None
    bodies = request_bodies.RequestBodyCache(
        decoded.raws,
        stored=frozenset(pod.key for pod in decoded.pods if not virtual_owner(pod)),
        templates=[
            group.template for group in snapshot.groups if isinstance(group.template, NodeTemplate)
        ],
        is_managed=lambda spec: any(
            configured.is_interested(extender, spec) for _, extender in relevant
        ),
    )
    context = http_filter.ExtenderCallContext(
        configured=configured, bodies=bodies, budget=CallBudget(options), clock=clock, log=log
    )
    targets = [
        http_filter.http_target(index, extender, config, options=options)
        for index, extender in relevant
    ]
    filters = [
        http_filter.HttpFilter(extender, stack.enter_context(BatchClient(target)), context)
        for (_, extender), target in zip(relevant, targets, strict=True)
    ]
    chain = ExtenderChain(filters)

    def summarize() -> ExtenderSummary:
        call_stats = [
            ExtenderCallStats(
                extender=client.extender, calls=client.calls, failures=chain.failures[client]
            )
            for client in filters
        ]
        return summarize_called(configured, snapshot.pending, call_stats, is_configured=True)

    return ExtenderClients(
        summarize=summarize,
        chain=chain,
        pod_key=bodies.pod_key,
        problems=tuple(
            http_filter.unverified_tls_problem(index, config)
            for index, extender in relevant
            if http_filter.skips_verification(extender)
        ),
    )
