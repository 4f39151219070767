"""Reads what `why --wait` follows: the names in its files, and a cluster that stays current."""

from collections.abc import Collection, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.apps.groups import resolve_groups
from springtide.apps.why.selection.pod_names import DEFAULT_NAMESPACE, PodSelection
from springtide.apps.why.wait.deployed import Object
from springtide.apps.why.wait.targets import Target, is_read, submission
from springtide.cli import cluster_input
from springtide.cli.exit_codes import DENIED, USAGE, CommandError
from springtide.cli.input import InputFlags, file_loader
from springtide.cli.mirrored_input import MirroredInput, deployment_resources, event_resources
from springtide.cli.why.own_namespaces import candidate_namespaces, unseen_problem
from springtide.edge import kube
from springtide.edge.kube.mirror import ClusterMirror, ObjectChange, Select
from springtide.state.reporting.reporter import Reporter
from springtide.state.reporting.text import join_words
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.k8s.api_resources import (
    EVENTS,
    ApiResource,
    own_resources,
    planning_resources,
)
from springtide.wire.k8s.controllers.table import RUNTIME_KINDS
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.input_events import STOCK_OUTS, watch_queries
from springtide.wire.k8s.installation import DEPLOYMENTS
from springtide.wire.k8s.watched_objects import Objects
from springtide.wire.source import InputSource

OWN_KINDS: Final = frozenset(item.kind for item in (*own_resources(""), DEPLOYMENTS, EVENTS))
_RUNTIMES: Final = frozenset(kind for _, kind in RUNTIME_KINDS)
"""These say which pods a job has, and may be outside its namespace."""
_ALL: Final = ""


class Files(NamedTuple):
    """The jobs in the files, those that are `skipped`, the files of `settings`, and each manifest."""

    targets: list[Target]
    skipped: list[str]
    settings: list[InputSource]
    manifests: dict[str, Object]


def read_files(paths: Sequence[str], namespace: str, reporter: Reporter) -> Files:
    """The manifests have been applied, so only the cluster says what has become of them."""
    files = Files([], [], [], {})
    for source in file_loader(reporter)(paths):
        decoded = decode([source], namespace=namespace)
        if decoded.nodes or source.rest:
            raise CommandError(
                f"{source.name} is a dump, which never changes. --wait needs a live cluster: pass "
                "only the jobs' manifests.",
                USAGE,
            )
        targets, skipped = submission(decoded)
        files.targets.extend(targets)
        files.skipped.extend(skipped)
        for item in decoded.admission.submitted:
            if any(target.label == item.label for target in targets):
                files.manifests[item.label] = decode_untyped(item.json)
        if not (targets or skipped or decoded.admission.submitted):
            files.settings.append(source)
    return files


class LiveInput:
    """Without the right to list all nodes and pods, it has only the namespaces of the `selection`."""

    def __init__(
        self,
        mirror: ClusterMirror,
        flags: InputFlags,
        settings: Sequence[InputSource],
        selection: PodSelection,
    ) -> None:
        self._mirror = mirror
        self._flags = flags
        self._settings = settings
        self._selection = selection
        self._own: list[str] = []
        self._whole = MirroredInput(mirror, flags.cluster, settings)

    @property
    def sees_cluster(self) -> bool:
        return not self._own

    def open(self, current: str) -> None:
        """Make the first lists. `current` is the context's namespace. Raises `CommandError`."""
        with cluster_input.translate_errors():
            try:
                namespaces = self._selection.namespaces or [_ALL]
                self._mirror.add([*planning_resources(), *deployment_resources(namespaces)])
            except kube.UnauthorizedError:
                raise
            except kube.ForbiddenError as error:
                self._open_own(error, current or DEFAULT_NAMESPACE)

    def _open_own(self, error: kube.ForbiddenError, current: str) -> None:
        for namespaces in candidate_namespaces(self._selection, DecodedInput(), current):
            valid = [n for n in namespaces if n == _ALL or cluster_input.is_namespace(n)]
            resources = [item for name in valid for item in own_resources(name)]
            try:
                self._mirror.add([*resources, *deployment_resources(valid)])
            except kube.ForbiddenError:
                continue
            if valid:
                self._own = valid
                return
        message = f"{error} Nor may you list the pods in {join_words(namespaces)}."
        raise CommandError(message, DENIED)

    def require_kinds(self, targets: Sequence[Target]) -> None:
        """Raise `CommandError` if the user may not list a job's own object."""
        dump = self._mirror.dump(lambda _resource, _objects: ())
        for target in filter(is_read, targets):
            if any(_has(resource, target) for resource in dump.listed):
                continue
            for resource in (item for item in dump.denied if _has(item, target)):
                raise CommandError(
                    f"You may not list {resource.name} in {target.namespace}, so nothing shows which "
                    f"pods {target.name} needs. Ask for that right, or name its pods.",
                    DENIED,
                )

    def add_events(self, namespaces: Collection[str]) -> None:
        queries = list(watch_queries(namespaces))
        if self._mirror.has_objects("NodePool"):
            queries.append(STOCK_OUTS)
        with cluster_input.translate_errors():
            self._mirror.add(event_resources(queries))

    def own(self, namespaces: Collection[str], nodes: Collection[str] = ()) -> DecodedInput:
        """Return the jobs' objects in these namespaces, or in all if there are none."""
        return self._decode(partial(_select_own, namespaces, nodes))

    def stored(self, target: Target) -> Object | None:
        """Return an object with all its fields, of which an input keeps only some."""
        data = self._mirror.find(target.group, target.kind, target.namespace, target.name)
        return decode_untyped(data) if data else None

    def last_version(self, change: ObjectChange) -> DecodedInput:
        """Return an input with only an object that has been deleted."""
        assert change.before is not None
        decoded = decode(self._mirror.pages(change.resource, [change.before]))
        return replace(decoded, is_live=True, read_at_s=self._mirror.now_s())

    def whole(self) -> DecodedInput:
        """Return all that `why` would read now."""
        if self.sees_cluster:
            read = self._whole.capture()
            return resolve_groups(read(), label=self._flags.group_by_label)
        dump = self._mirror.dump()
        decoded = decode([*self._settings, *dump.sources])
        has_events = any(item.kind == EVENTS.kind for item in dump.listed)
        problems = (*decoded.problems, unseen_problem(self._own, [dump], has_events=has_events))
        return replace(decoded, is_live=True, read_at_s=dump.read_at_s, problems=problems)

    def _decode(self, select: Select) -> DecodedInput:
        dump = self._mirror.dump(select)
        return replace(decode(dump.sources), is_live=True, read_at_s=dump.read_at_s)


def _has(resource: ApiResource, target: Target) -> bool:
    is_kind = resource.kind == target.kind and target.group in {"", resource.group}
    return is_kind and resource.namespace in {_ALL, target.namespace}


def _select_own(
    namespaces: Collection[str], nodes: Collection[str], resource: ApiResource, objects: Objects
) -> list[bytes] | None:
    if resource.kind == "Node":
        named = objects.get("", {})
        return [named[name] for name in sorted(nodes) if name in named]
    if resource.kind in _RUNTIMES:
        return [data for named in objects.values() for data in named.values()]
    if resource.kind not in OWN_KINDS:
        return None
    wanted = sorted(namespaces or objects)
    return [data for name in wanted for _, data in sorted(objects.get(name, {}).items())]
