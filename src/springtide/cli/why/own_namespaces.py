"""Reads what the owner of a job may read, after a cluster-wide list was forbidden."""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.selection.job_names import is_job_name, is_kind, namespace_of
from springtide.apps.why.selection.job_selection import new_pods, owner_kind
from springtide.apps.why.selection.pod_names import DEFAULT_NAMESPACE, PodSelection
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
from springtide.wire.source import InputSource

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
    files, default = decode(error.files, namespace=current), current or DEFAULT_NAMESPACE
    read = partial(_read, error.files, session, selection, current, reporter)
    decoded = None
    with cluster_input.translate_errors():
        for namespaces in candidate_namespaces(selection, files, default):
            if decoded := read(namespaces):
                break
        # In `a/b`, `a` was taken for a namespace, but may be a kind that is not modelled.
        doubtful = [name for name in selection.pods if name.count("/") == 1]
        doubtful = [name for name in doubtful if not is_job_name(name)]
        if doubtful and namespaces != [default] and not (decoded and decoded.pods):
            own = read([default])
            if own and all(owner_kind(own, name) for name in doubtful):
                return own
    if decoded is None:
        message = f"{error} Nor may you list the pods in {join_words(namespaces)}."
        raise CommandError(message, DENIED)
    return decoded


def _read(  # noqa: PLR0917 - all but the last are bound once
    files: Sequence[InputSource],
    session: kube.ClusterSession,
    selection: PodSelection,
    current: str,
    reporter: Reporter,
    namespaces: Sequence[str],
) -> DecodedInput | None:
    """Return the files with the objects of these namespaces, or None if their pods are forbidden."""
    if not all(name == _ALL or cluster_input.is_namespace(name) for name in namespaces):
        return None
    deployments = cluster_input.named_deployments(selection.pods, selection.namespace)
    dumps = []
    for name in namespaces:
        resources = own_resources(name) + [item for item in deployments if item.namespace == name]
        try:
            dumps.append(cluster_input.list_resources(session, resources, reporter))
        except kube.ForbiddenError:
            return None
    pages = (page for dump in dumps for page in dump.sources)
    decoded = decode([*files, *pages], namespace=current)
    decoded = replace(decoded, is_live=True, read_at_s=dumps[-1].read_at_s)
    with_events = cluster_input.add_events(decoded, session, set(namespaces) - {_ALL})
    problem = unseen_problem(namespaces, dumps, has_events=with_events.notes == decoded.notes)
    return in_listed_order(replace(with_events, problems=(*decoded.problems, problem)))


def candidate_namespaces(
    selection: PodSelection, files: DecodedInput, current: str
) -> Iterator[list[str]]:
    """Yield the namespaces to try, in turn. The role `view` may cover all, but no node."""
    if selection.pods:
        yield sorted({namespace_of(name, selection.namespace) for name in selection.pods})
        kind, *names = selection.pods
        if names and is_kind(kind):
            # `Job ml/train` needs no rights in the namespace where a pod of the first name would be.
            yield sorted({namespace_of(f"{kind}/{name}", selection.namespace) for name in names})
    elif selection.namespace:
        yield [selection.namespace]
    else:
        yield sorted({pod.namespace for pod in new_pods(files)}) or [_ALL]
        yield [current]


def unseen_problem(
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
