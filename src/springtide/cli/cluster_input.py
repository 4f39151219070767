"""Reads a live cluster, mapping errors to exit codes and gaps to notes."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

import msgspec

from springtide.apps.groups import published
from springtide.base.progress import ProgressReporter
from springtide.cli.exit_codes import DENIED, UNREACHABLE, USAGE, CommandError
from springtide.cli.options import ClusterOptions
from springtide.edge import kube
from springtide.edge.machine import MachineWallClock, SeededRng, random_seed
from springtide.model.problem import InputProblem
from springtide.state.reporter import Reporter
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.k8s.admission_input import DryRunResult, ManifestTemplate
from springtide.wire.k8s.api_resources import QUEUED_WORKLOADS, ApiResource
from springtide.wire.k8s.pod_admission.dry_run import dry_run_requests
from springtide.wire.published_groups import KEY
from springtide.wire.source import InputSource

DRY_RUNS_MAX: Final = 1000


def read(
    cluster: ClusterOptions, resources: Sequence[ApiResource], *, reporter: Reporter
) -> kube.ClusterDump:
    """List these resources. Raises `CommandError`."""
    reporter.progress.begin("Reading the cluster")
    progress = _KindProgress(len(resources), reporter.progress)
    backoff = kube.ApiBackoff(rng=SeededRng(random_seed()))
    with translate_errors():
        return kube.dump_cluster(
            _connection_options(cluster),
            resources,
            patience=backoff,
            progress=progress,
            tell=reporter.tell,
        )


def add_published_groups(decoded: DecodedInput, cluster: ClusterOptions) -> DecodedInput:
    """Return live input with the node groups of its running autoscaler."""
    now_s = MachineWallClock().unix_s()
    return published.with_published_groups(decoded, cluster.autoscaler_namespace, now_s)


def published_sources(
    files: Sequence[InputSource], dump: kube.ClusterDump, cluster: ClusterOptions
) -> tuple[list[InputSource], list[str]]:
    """Return all sources with those groups as one more, and the warnings about them."""
    sources, namespace = [*files, *dump.sources], cluster.autoscaler_namespace
    pages = [source for source in dump.sources if source.name.endswith(", configmaps")]
    if not any(b'"%b"' % KEY.encode() in page.data for page in pages):
        return sources, []
    groups = published.read_published_groups(
        decode(sources), namespace, MachineWallClock().unix_s()
    )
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
    cluster: ClusterOptions, decoded: DecodedInput, *, reporter: Reporter
) -> dict[ManifestTemplate, DryRunResult]:
    """Submit one pod of each template in the selected namespaces. Raises `CommandError`."""
    pods = dry_run_requests(decoded.manifests, decoded.admission, cluster.namespace)
    if not pods:
        return {}
    if len(pods) > DRY_RUNS_MAX:
        raise CommandError(
            f"--server-dry-run checks at most {DRY_RUNS_MAX} distinct pod templates, and the input "
            f"has {len(pods)}. Pass fewer manifests.",
            USAGE,
        )
    reporter.progress.begin("Submitting new pods in a dry run")
    with translate_errors():
        results = kube.dry_run_pods(_connection_options(cluster), list(pods.values()))
    return dict(zip(pods, results, strict=True))


def _connection_options(cluster: ClusterOptions) -> kube.ConnectionOptions:
    return kube.ConnectionOptions(
        kubeconfig=cluster.kubeconfig, context=cluster.context, timeout_s=cluster.timeout_s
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
    if dump.unserved:
        names = ", ".join(resource.name for resource in dump.unserved)
        messages.append(f"Not read, because this cluster does not serve them: {names}.")
    return tuple(messages)


def problems(dump: kube.ClusterDump) -> tuple[InputProblem, ...]:
    """Return a blocking problem if workloads that may be waiting could not be listed."""
    names = ", ".join(resource.name for resource in dump.denied if resource in QUEUED_WORKLOADS)
    message = (
        "listing is forbidden, so workloads that have no pods yet are missing. "
        "Grant the list permission for all namespaces."
    )
    problem = InputProblem(
        source=f"cluster {dump.name}", object=names, message=message, is_blocking=True
    )
    return (problem,) if names else ()


class _KindProgress:
    """Reports progress as each kind is listed."""

    def __init__(self, total: int, progress: ProgressReporter) -> None:
        self._total = total
        self._done = 0
        self._progress = progress

    def __call__(self, name: str) -> None:
        self._done += 1
        status = f"{self._done} of {self._total} kinds, {name} last"
        self._progress.begin(f"Reading the cluster: {status}")
