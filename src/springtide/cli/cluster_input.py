"""Reads a live cluster, mapping errors to exit codes and gaps to notes."""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.groups import published
from springtide.apps.why.selection.job_names import deployment_namespaces
from springtide.base.patterns import lazy_pattern
from springtide.base.progress import ProgressReporter
from springtide.cli.access_error import ClusterWideError
from springtide.cli.exit_codes import DENIED, UNREACHABLE, USAGE, CommandError
from springtide.cli.options import ClusterOptions
from springtide.edge import kube
from springtide.edge.machine import SeededRng, random_seed
from springtide.model.assumption import Assumption
from springtide.model.event import InputEvent
from springtide.model.problem import InputProblem, Reach
from springtide.state.reporting.reporter import Reporter
from springtide.state.timeline.events import event_subjects, is_restarting
from springtide.wire.documents import DecodedInput, InputDecoder, admit, decode
from springtide.wire.k8s.api_resources import QUEUED_WORKLOADS, ApiResource, planning_resources
from springtide.wire.k8s.input_events import (
    ALL_EVENTS,
    KILLING,
    STOCK_OUTS,
    UNHEALTHY,
    event_queries,
    reason_queries,
)
from springtide.wire.k8s.installation import DEPLOYMENTS
from springtide.wire.published_groups import KEY
from springtide.wire.source import InputSource

DRY_RUNS_MAX: Final = 1000
_NAMESPACE: Final = lazy_pattern(r"[a-z0-9][-a-z0-9]{0,62}")


def open_session(
    cluster: ClusterOptions, reporter: Reporter, *, reused: kube.ClusterSession | None = None
) -> AbstractContextManager[kube.ClusterSession]:
    """Return a session for a block. One that is `reused` stays open."""
    if reused is not None:
        return nullcontext(reused)
    options = replace(connection_options(cluster), log=reporter.tell)
    return closing(kube.ClusterSession(options))


def read(
    cluster: ClusterOptions,
    resources: Sequence[ApiResource],
    *,
    reporter: Reporter,
    with_events: bool = False,
) -> kube.ClusterDump:
    """List these resources, and a bounded number of events if requested. Raises `CommandError`."""
    with open_session(cluster, reporter) as session, translate_errors():
        dump = list_resources(session, resources, reporter)
        pages, _ = kube.list_events(session, ALL_EVENTS if with_events else (), new_backoff())
    events = (InputSource(f"cluster {dump.name}, events", page) for page in pages)
    return replace(dump, sources=(*dump.sources, *events))


def decode_cluster(
    session: kube.ClusterSession,
    decoder: InputDecoder,
    files: Sequence[InputSource],
    new_decoder: Callable[[], InputDecoder],
    *,
    skipped_kinds: Collection[str],
    optional: Sequence[ApiResource],
    preload: Sequence[str],
    choose: kube.NamespaceChooser | None,
    reporter: Reporter,
) -> tuple[InputDecoder, kube.ClusterDump]:
    """Return a decoder that has read `files`, as `decoder` has, and then the cluster.

    The `optional` resources are not missed if they cannot be listed. Raises `CommandError`.
    """
    resources = [item for item in planning_resources() if item.kind not in skipped_kinds]
    resources += (replace(DEPLOYMENTS, namespace=name) for name in decoder.deployment_namespaces)
    optional = [item for item in optional if item not in resources]
    resources += optional
    # A long file is read in parts, and only once.
    can_start_over = all(source.rest is None for source in files)
    with translate_errors():
        try:
            streamed = decoder if can_start_over else None
            dump = list_resources(session, resources, reporter, streamed, preload, choose=choose)
        except kube.GoneError:
            if not can_start_over:
                raise
            # Pages of two versions of a list must not be mixed, and none can be taken back.
            decoder = new_decoder()
            decoder.reader.read(files)
            dump = list_resources(session, resources, reporter, choose=choose)
        except kube.ForbiddenError as error:
            if isinstance(error, kube.UnauthorizedError) or not can_start_over:
                raise
            raise ClusterWideError(str(error), files) from error
    decoder.reader.read(dump.sources)
    # Only its Deployment tells which pods of an update the gang scheduler evicts for.
    namespaces = filter(is_namespace, decoder.updating_namespaces)
    updating = [replace(DEPLOYMENTS, namespace=name) for name in namespaces]
    if updating := [item for item in updating if item not in resources]:
        with translate_errors():
            decoder.reader.read(list_resources(session, updating, reporter).sources)
    denied = tuple(item for item in dump.denied if item not in optional)
    unserved = tuple(item for item in dump.unserved if item not in optional)
    return decoder, replace(dump, sources=(), denied=denied, unserved=unserved)


def named_deployments(names: Collection[str], namespace: str) -> list[ApiResource]:
    """Return the lists that have any Deployments of these names. `namespace` is their default."""
    namespaces = filter(is_namespace, deployment_namespaces(names, namespace))
    return [replace(DEPLOYMENTS, namespace=name) for name in sorted(namespaces)]


def is_namespace(name: str) -> bool:
    """Anything else is from a file or an argument, and must not become part of a request."""
    return _NAMESPACE.fullmatch(name) is not None


def list_resources(
    session: kube.ClusterSession,
    resources: Sequence[ApiResource],
    reporter: Reporter,
    decoder: InputDecoder | None = None,
    preload: Sequence[str] = (),
    *,
    choose: kube.NamespaceChooser | None = None,
) -> kube.ClusterDump:
    """List the resources. Nodes and pods go to `decoder` as they arrive, and are not kept."""
    progress = _ListProgress(len(resources), reporter.progress)

    def consume(page: InputSource) -> None:
        assert decoder is not None
        progress.add_page(page)
        decoder.reader.read((page,))

    return kube.dump_cluster(
        session,
        resources,
        patience=new_backoff(),
        progress=progress.add_kind,
        consume=None if decoder is None else consume,
        preload=preload,
        choose=choose,
    )


def new_backoff() -> kube.ApiBackoff:
    return kube.ApiBackoff(rng=SeededRng(random_seed()))


def as_live(decoded: DecodedInput, dump: kube.ClusterDump) -> DecodedInput:
    """Add what could and could not be listed."""
    return replace(
        decoded,
        is_live=True,
        read_at_s=dump.read_at_s,
        only_namespaces=dump.only_namespaces,
        listed_kinds=decoded.listed_kinds | {resource.kind for resource in dump.listed},
        forbidden_kinds=decoded.forbidden_kinds | dump.forbidden_kinds,
        notes=(*decoded.notes, *notes(dump)),
        assumptions={**decoded.assumptions, **dict.fromkeys(_unserved_notes(dump), Assumption())},
        problems=(*decoded.problems, *problems(dump)),
    )


def add_events(
    decoded: DecodedInput, session: kube.ClusterSession, namespaces: Collection[str]
) -> DecodedInput:
    """Add the events of the pods that have not started, in these namespaces or else in all.

    Those of device plugins are added in any namespace.
    """
    queries = list(event_queries(event_subjects(decoded, namespaces)))
    has_demand = queries or decoded.manifests
    if has_demand and any(kind == "NodePool" for kind, _, _ in decoded.pool_objects):
        queries.append(STOCK_OUTS)
    # Only a question about a namespace tells a probe's kill from a crash.
    own = [pod for pod in decoded.pods if pod.namespace in namespaces]
    queries += reason_queries(KILLING, (pod.namespace for pod in own if is_restarting(pod)))
    unready = (pod.namespace for pod in own if (pod.phase, pod.ready) == ("Running", "False"))
    queries += reason_queries(UNHEALTHY, unready)
    if not queries:
        return decoded
    pages, errors = kube.list_events(session, queries, new_backoff())
    # Imported late: it loads the engine.
    from springtide.state.timeline.device_plugins import unready_plugins  # noqa: PLC0415

    # A node may lack its devices for want of these pods. Few users may read their namespace.
    plugins = [pod for pod in unready_plugins(decoded) if pod.phase == "Pending"]
    others = [(pod.namespace, pod.name) for pod in plugins if pod.namespace not in namespaces]
    if namespaces and others:
        pages += kube.list_events(session, list(event_queries(others)), new_backoff())[0]
    events = decode([InputSource("events", page) for page in pages]).events
    return with_events(decoded, events, errors)


def with_events(
    decoded: DecodedInput,
    events: Mapping[str, tuple[InputEvent, ...]],
    errors: Sequence[Exception],
) -> DecodedInput:
    """Add the events, and a note if these `errors` kept some from being read."""
    notes = decoded.notes
    if errors := [error for error in errors if not isinstance(error, kube.NotServedError)]:
        is_denied = isinstance(errors[0], kube.ForbiddenError)
        notes += (
            f"Events were not read: listing them {'is forbidden' if is_denied else 'failed'}.",
        )
    return replace(decoded, events={**decoded.events, **events}, notes=notes)


def add_published_groups(decoded: DecodedInput, cluster: ClusterOptions) -> DecodedInput:
    """Return live input with the node groups of its running autoscaler."""
    return published.with_published_groups(decoded, cluster.autoscaler_namespace, decoded.read_at_s)


def published_sources(
    files: Sequence[InputSource], dump: kube.ClusterDump, cluster: ClusterOptions
) -> tuple[list[InputSource], list[str]]:
    """Return all sources with those groups as one more, and the warnings about them."""
    sources, namespace = [*files, *dump.sources], cluster.autoscaler_namespace
    pages = [source for source in dump.sources if source.name.endswith(", configmaps")]
    if not any(b'"%b"' % KEY.encode() in page.data for page in pages):
        return sources, []
    groups = published.read_published_groups(decode(sources), namespace, dump.read_at_s)
    if groups.documents:
        sources = [
            _without_foreign_status(source, namespace) if source in pages else source
            for source in sources
        ]
        sources.append(InputSource(groups.source, msgspec.json.encode(groups.documents)))
    return sources, [problem.text for problem in groups.problems]


def _without_foreign_status(page: InputSource, namespace: str) -> InputSource:
    content = msgspec.json.decode(page.data)
    items = content.get("items") or ()
    content["items"] = [item for item in items if not published.is_foreign_status(item, namespace)]
    return InputSource(page.name, msgspec.json.encode(content))


def dry_run(
    cluster: ClusterOptions,
    decoded: DecodedInput,
    *,
    target: DecodedInput | None = None,
    decode_again: Callable[[dict[str, bytes]], DecodedInput] | None = None,
    reporter: Reporter,
) -> DecodedInput:
    """Admit the manifests by submitting each workload, and then one pod of each template.

    `target` is the cluster's input, if they are not part of it. `decode_again` returns the input
    with the workloads that the server has returned, by label. Raises `CommandError`.
    """
    # Imported late: admission is slow to load.
    from springtide.wire.k8s.pod_admission import dry_run as requests  # noqa: PLC0415

    workloads = requests.workload_requests(decoded.admission)
    pods = requests.dry_run_requests(decoded.manifests, decoded.admission, cluster.namespace)
    if (count := max(len(pods), len(workloads))) > DRY_RUNS_MAX:
        raise CommandError(
            f"--server-dry-run checks at most {DRY_RUNS_MAX} distinct pod templates, and the input "
            f"has {count}. Pass fewer manifests.",
            USAGE,
        )
    reporter.progress.begin("Submitting the manifests in a dry run")
    options = connection_options(cluster)
    with translate_errors():
        of_workloads = kube.dry_run_workloads(options, workloads) if workloads else {}
        returned = {label: result.json for label, result in of_workloads.items() if result.json}
        if decode_again and returned:
            decoded = decode_again(returned)
            pods = requests.dry_run_requests(
                decoded.manifests, decoded.admission, cluster.namespace
            )
        of_pods = kube.dry_run_pods(options, list(pods.values())) if pods else []
    admission, warnings = requests.with_workload_results(decoded.admission, of_workloads)
    decoded = replace(decoded, admission=admission, problems=(*decoded.problems, *warnings))
    return admit(decoded, cluster=target, dry_runs=dict(zip(pods, of_pods, strict=True)))


def connection_options(cluster: ClusterOptions) -> kube.ConnectionOptions:
    return kube.ConnectionOptions(
        kubeconfig=cluster.kubeconfig,
        context=cluster.context,
        timeout_s=cluster.timeout_s,
        acts_as=kube.Impersonation(**cluster.acts_as._asdict()),
    )


@contextmanager
def translate_errors() -> Iterator[None]:
    """Raise cluster errors as `CommandError` with their exit code."""
    try:
        yield
    except kube.KubeconfigError as error:
        raise CommandError(str(error), USAGE) from error
    except kube.ForbiddenError as error:
        raise CommandError(str(error), DENIED) from error
    except kube.ClusterError as error:
        raise CommandError(str(error), UNREACHABLE) from error


def notes(dump: kube.ClusterDump) -> tuple[str, ...]:
    """Return notes on the resources that are forbidden or not served."""
    messages = []
    if dump.denied:
        names = ", ".join(dict.fromkeys(resource.name for resource in dump.denied))
        messages.append(
            f"Not read, because listing them cluster-wide is forbidden: {names}. Grant the list "
            "permission to include them."
        )
    return (*messages, *_unserved_notes(dump))


def _unserved_notes(dump: kube.ClusterDump) -> tuple[str, ...]:
    names = ", ".join(resource.name for resource in dump.unserved)
    return (f"Not read, because this cluster does not serve them: {names}.",) if names else ()


def problems(dump: kube.ClusterDump) -> tuple[InputProblem, ...]:
    """Return a blocking problem if workloads that may be waiting could not be listed."""
    denied = [resource for resource in dump.denied if resource in QUEUED_WORKLOADS]
    names = ", ".join(resource.name for resource in denied)
    reach = Reach(is_stored=True, unlisted_kinds=tuple(resource.kind for resource in denied))
    message = (
        "listing is forbidden, so workloads that have no pods yet are missing. "
        "Grant the list permission for all namespaces."
    )
    problem = InputProblem(
        source=f"cluster {dump.name}", object=names, message=message, is_blocking=True, reach=reach
    )
    return (problem,) if names else ()


class _ListProgress:
    """Reports the kinds that are listed, and the size of the pages that are decoded."""

    def __init__(self, total: int, progress: ProgressReporter) -> None:
        self._total = total
        self._done = self._bytes = 0
        self._progress = progress
        progress.begin("Reading the cluster")

    def add_kind(self, _name: str) -> None:
        self._done += 1
        self._report()

    def add_page(self, page: InputSource) -> None:
        self._bytes += len(page.data)
        self._report()

    def _report(self) -> None:
        size = f", {size_mb:,} MB" if (size_mb := self._bytes // 1_000_000) else ""
        self._progress.begin(f"Reading the cluster: {self._done} of {self._total} kinds{size}")
