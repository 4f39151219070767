"""Reads what the owner of a job may read, after a cluster-wide list was forbidden."""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.selection.job_names import is_job_name, job_label
from springtide.apps.why.selection.job_selection import new_pods
from springtide.apps.why.selection.pod_names import DEFAULT_NAMESPACE, PodSelection, key_of
from springtide.base import kueue_keys
from springtide.cli import cluster_input
from springtide.cli.access_error import ClusterWideError
from springtide.cli.exit_codes import DENIED, CommandError
from springtide.edge import kube
from springtide.model.problem import InputProblem
from springtide.state.reporting.reporter import Reporter
from springtide.state.reporting.text import join_words
from springtide.wire.documents import DecodedInput, decode, in_listed_order
from springtide.wire.k8s.api_resources import own_resources

_NAMESPACE: Final = re.compile(r"[a-z0-9][-a-z0-9]{0,62}")
_ALL: Final = ""


def read_own_namespaces(
    error: ClusterWideError,
    session: kube.ClusterSession,
    selection: PodSelection,
    current: str,
    reporter: Reporter,
) -> DecodedInput:
    """Return the files with the user's own objects. `current` is that of `-n` or the context.

    Raises `CommandError` if the user may not list the pods either.
    """
    files = decode(error.files, namespace=current)
    with cluster_input.translate_errors():
        for namespaces in _candidates(selection, files, current or DEFAULT_NAMESPACE):
            # Anything else is from a file or an argument, and must not become part of a request.
            if not all(name == _ALL or _NAMESPACE.fullmatch(name) for name in namespaces):
                continue
            try:
                dumps = [
                    cluster_input.list_resources(session, own_resources(name), reporter)
                    for name in namespaces
                ]
            except kube.ForbiddenError:
                continue
            pages = (page for dump in dumps for page in dump.sources)
            decoded = decode([*error.files, *pages], namespace=current)
            decoded = replace(decoded, is_live=True, read_at_s=dumps[-1].read_at_s)
            with_events = cluster_input.add_events(decoded, session, set(namespaces) - {_ALL})
            has_events = with_events.notes == decoded.notes
            problem = _unseen(namespaces, dumps, has_events=has_events)
            decoded = replace(with_events, problems=(*decoded.problems, problem))
            return in_listed_order(decoded)
    raise CommandError(f"{error} Nor may you list the pods in {join_words(namespaces)}.", DENIED)


def _candidates(selection: PodSelection, files: DecodedInput, current: str) -> Iterator[list[str]]:
    """Yield the namespaces to try, in turn. The role `view` may cover all, but no node."""
    if selection.pods:
        yield sorted({_namespace_of(name, selection.namespace) for name in selection.pods})
    elif selection.namespace:
        yield [selection.namespace]
    else:
        yield sorted({pod.namespace for pod in new_pods(files)}) or [_ALL]
        yield [current]


def _namespace_of(name: str, default: str) -> str:
    """Return the namespace of `KIND/NAMESPACE/NAME`, `NAMESPACE/POD`, `KIND/NAME` or `POD`."""
    if is_job_name(name):
        return job_label(name, default).split("/")[1]
    return key_of(name, default).split("/")[-2]


def _unseen(
    namespaces: Sequence[str], dumps: Sequence[kube.ClusterDump], *, has_events: bool
) -> InputProblem:
    unseen = ["nodes"] if _ALL in namespaces else ["nodes", "other namespaces"]
    denied = (resource for dump in dumps for resource in dump.denied)
    if any((item.group, item.kind) == (kueue_keys.GROUP, "Workload") for item in denied):
        unseen.append("Kueue's Workloads")
    if not has_events:
        unseen.append("events")
    message = f"{join_words(unseen)} were not read, for lack of rights."
    return InputProblem(source="", object="", message=message, is_blocking=True)
