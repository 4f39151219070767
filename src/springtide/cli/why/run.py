"""Runs `springtide why` and prints its report."""

from contextlib import ExitStack
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from springtide.apps.groups import resolve_groups
from springtide.apps.why.report import State, WhyReport
from springtide.apps.why.selection.job_names import is_job_name, namespace_of
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.base.escaping import escape_controls
from springtide.cli.access_error import ClusterWideError
from springtide.cli.flags import Flags, PolicyFlags
from springtide.cli.input import InputFlags, current_time_s, default_namespace, read_input
from springtide.cli.namespace_check import has_new_pods, require_namespace
from springtide.cli.options import ClusterOptions
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.output.layout import ROWS_MAX
from springtide.cli.output.progress import Stopwatch, open_reporter
from springtide.cli.output.warning import print_problems
from springtide.cli.why import remote
from springtide.cli.why.table import render
from springtide.edge.machine import MachineWallClock
from springtide.state.reporting.reporter import Reporter
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.apps.why.request import WhyRequest
    from springtide.edge.kube import ClusterSession, NamespaceChooser

_ENGINE: Final = "springtide.apps.why.run"
"""Takes about as long to import as a small cluster to list, and is unused if an extender answers."""
_VERDICTS: Final = "springtide.apps.why.job_verdicts"
_WAITING_MAX: Final = {"table": ROWS_MAX, "name": ROWS_MAX}
_LISTED_MAX: Final = 100


class WhyFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    policy: PolicyFlags
    pods: tuple[str, ...]
    selector: str
    all_nodes: bool
    server: str
    insecure_skip_tls_verify: bool

    @property
    def selection(self) -> PodSelection:
        namespace = self.input.cluster.namespace
        return PodSelection(pods=self.pods, namespace=namespace, selector=self.selector)

    @property
    def remote_query(self) -> remote.RemoteWhyQuery:
        return remote.RemoteWhyQuery(selection=self.selection, shows_all_nodes=self.all_nodes)


def execute(flags: WhyFlags, *, queries_extender: bool) -> WhyReport:
    """Print and return the report. With `queries_extender`, a running extender is tried first."""
    source, cluster = flags.input, None
    if not flags.server:
        if flags.pods and not source.has_files():
            # Like -A, a pod name without other input refers to the current cluster.
            source = replace(source, cluster=source.cluster._replace(has_all_namespaces=True))
        _, cluster = source.resolve_report()
    is_live = cluster is not None and not cluster.fallback_for
    if cluster and is_live:
        flags = _with_default_namespace(flags, cluster)
    if not is_live and not flags.server:
        # Not to be reported as time spent on the files.
        import_module(_ENGINE)
    stopwatch = Stopwatch()
    with open_reporter(flags.display.verbosity) as reporter, ExitStack() as stack:
        # The extender knows no workloads.
        has_jobs = any(map(is_job_name, flags.pods))
        report = session = None
        now_s = MachineWallClock().unix_s()
        if flags.server:
            report = _query_server(flags)
        elif cluster is not None and is_live:
            from springtide.cli import cluster_input  # noqa: PLC0415 - slow to import

            session = stack.enter_context(cluster_input.open_session(cluster, reporter))
            if queries_extender and not has_jobs:
                report = _query_extender(flags, session, reporter)
                now_s = session.now_s()
        stopwatch.end_reading()
        if report is None:
            report, now_s = _evaluate(flags, source, session, stopwatch, reporter)
    print_answer(report, flags, stopwatch, now_s=now_s)
    return report


def print_answer(report: WhyReport, flags: WhyFlags, stopwatch: Stopwatch, *, now_s: float) -> None:
    table = partial(
        render,
        report,
        stopwatch.stop(),
        now_s=now_s,
        shows_all_nodes=flags.all_nodes,
        input_arguments=flags.input.as_arguments(),
    )
    print_report(report, flags.display, table=table, names=partial(_names, report))
    # The verdict on a rejected manifest is its problem, which a table need not repeat.
    rejected = {job.job for job in report.jobs if job.cause and job.cause.kind == "Rejected"}
    shown = rejected if flags.display.output in {"table", "wide"} else ()
    print_problems([item for item in report.problems if item.object not in shown], flags.display)


def _with_default_namespace(flags: WhyFlags, cluster: ClusterOptions) -> WhyFlags:
    """Look for names where kubectl would. Without names, the context does not narrow the report."""
    if not flags.pods:
        return flags
    named = flags.input.cluster._replace(namespace=default_namespace(cluster))
    return replace(flags, input=replace(flags.input, cluster=named))


def _evaluate(
    flags: WhyFlags,
    source: InputFlags,
    session: ClusterSession | None,
    stopwatch: Stopwatch,
    reporter: Reporter,
) -> tuple[WhyReport, float]:
    """Return the report and its present. Without cluster-wide access, it is on the user's own objects."""
    paths, cluster = source.resolve_report()

    def read(choose: NamespaceChooser | None) -> DecodedInput:
        return read_input(
            paths,
            cluster,
            reporter=reporter,
            namespace=source.cluster.namespace,
            events_in=flags.selection.namespaces,
            named=flags.pods,
            session=session,
            preload=[_ENGINE, _VERDICTS] if any(map(is_job_name, flags.pods)) else [_ENGINE],
            choose=choose,
        )

    def explain(decoded: DecodedInput) -> tuple[WhyReport, float]:
        # `source` has only what the user typed, not the context's namespace.
        _check_namespace(decoded, source.cluster.namespace, flags.pods)
        is_fallback = cluster and cluster.fallback_for and decoded.is_live
        named = _with_default_namespace(flags, cluster) if cluster and is_fallback else flags
        return _explain(named, decoded, stopwatch, reporter)

    try:
        if session is None or paths or not flags.pods:
            return explain(read(None))
        from springtide.cli.why.named_input import explain_named  # noqa: PLC0415 - slow to import

        return explain_named(flags.selection, session, read, explain)
    except ClusterWideError as error:
        from springtide.apps.why.own_objects import explain_own_objects  # noqa: PLC0415 - rarely needed
        from springtide.cli.cluster_input import open_session  # noqa: PLC0415 - as above
        from springtide.cli.why.own_namespaces import read_own_namespaces  # noqa: PLC0415 - as above

        assert cluster is not None
        own, current = _with_default_namespace(flags, cluster), default_namespace(cluster)
        with open_session(cluster, reporter, reused=session) as opened:
            decoded = read_own_namespaces(error, opened, own.selection, current, reporter)
        stopwatch.end_reading()
        return explain_own_objects(decoded, _request(own, decoded)), decoded.read_at_s


def _explain(
    flags: WhyFlags, decoded: DecodedInput, stopwatch: Stopwatch, reporter: Reporter
) -> tuple[WhyReport, float]:
    from springtide.apps.why.run import run  # noqa: PLC0415 - see _ENGINE
    from springtide.apps.why.selection.typed_names import require_jobs  # noqa: PLC0415 - as above
    from springtide.state.present import present_s  # noqa: PLC0415 - as above

    # Stored jobs need no evaluation to be found, which would be a fifth of the time for a typo.
    if decoded.only_namespaces:
        require_jobs(decoded, flags.selection)
    decoded = resolve_groups(decoded, label=flags.input.group_by_label)
    stopwatch.end_reading()
    report = run(decoded, _request(flags, decoded), clock=stopwatch.clock, onlooker=reporter)
    return report, present_s(decoded)


def _check_namespace(decoded: DecodedInput, namespace: str, names: tuple[str, ...]) -> None:
    """Require the namespace, unless the names or the manifests can do without it."""
    if names:
        is_needed = any(namespace_of(name, namespace) == namespace for name in names)
    else:
        is_needed = not has_new_pods(decoded)
    if is_needed:
        require_namespace(decoded, namespace)


def _request(flags: WhyFlags, decoded: DecodedInput) -> WhyRequest:
    from springtide.apps.why.request import WhyRequest  # noqa: PLC0415 - see _ENGINE

    return WhyRequest(
        names=flags.selection,
        policies=flags.policy.to_policies(),
        tells_all_nodes=flags.all_nodes,
        waiting_max=_WAITING_MAX.get(flags.display.output, _LISTED_MAX),
        is_brief=flags.display.output in {"table", "name"} and not flags.all_nodes,
        now_s=current_time_s(decoded),
    )


def _query_server(flags: WhyFlags) -> WhyReport:
    server = remote.ExtenderAddress(
        url=flags.server, skips_verification=flags.insecure_skip_tls_verify
    )
    return remote.query_server(server, flags.remote_query, timeout_s=flags.input.cluster.timeout_s)


def _query_extender(
    flags: WhyFlags, session: ClusterSession, reporter: Reporter
) -> WhyReport | None:
    """Return a running extender's report, or None to evaluate locally."""
    report = remote.query_cluster(session, flags.remote_query, reporter=reporter)
    # The extender caches only a few kinds, and no events; the cluster has the others.
    if report is None or any(problem.is_blocking for problem in report.problems):
        return None
    return None if any(p.overdue or p.state is State.STARTING for p in report.pods) else report


def _names(report: WhyReport) -> str:
    return "\n".join(
        f"pod/{escape_controls(name)}"
        for item in report.pods
        if not item.fits
        for name in item.pods
    )
