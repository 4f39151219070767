"""Makes the input of `why` from a watched cluster, for `why --wait` and for the live page."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from springtide.cli import cluster_input
from springtide.cli.options import ClusterOptions
from springtide.edge import kube
from springtide.edge.kube.mirror import ObjectMirror
from springtide.wire.documents import DecodedInput, InputDecoder
from springtide.wire.k8s.api_resources import EVENTS, ApiResource
from springtide.wire.k8s.input_events import Events
from springtide.wire.k8s.installation import DEPLOYMENTS
from springtide.wire.k8s.watched_objects import KINDS, Objects, WatchedObjects
from springtide.wire.source import InputSource


class _DecodedCopy(NamedTuple):
    """The `decoder` has read only the nodes and the pods. The `dump` has the other kinds."""

    decoder: InputDecoder
    dump: kube.ClusterDump
    events: Events
    event_errors: Sequence[Exception]


class MirroredInput:
    """Reads `files` with the cluster. `namespace` is that of their manifests that name none."""

    def __init__(
        self,
        mirror: ObjectMirror,
        cluster: ClusterOptions,
        files: Sequence[InputSource],
        *,
        namespace: str = "",
        with_preferences: bool = False,
    ) -> None:
        self._mirror = mirror
        self._cluster = cluster
        self._files = files
        self._namespace = namespace
        self._with_preferences = with_preferences
        self._watched: WatchedObjects | None = None
        self._latest: _DecodedCopy | None = None

    def capture(self) -> Callable[[], DecodedInput]:
        """Copy the cluster as it is now, and return the function that decodes the copy.

        That may run in a thread while the watches go on, but only one at a time.
        """
        copies: dict[ApiResource, Objects] = {}

        def select(resource: ApiResource, objects: Objects) -> Iterable[bytes]:
            if resource.kind not in KINDS:
                return self._mirror.in_listed_order(objects)
            copies[resource] = {namespace: dict(named) for namespace, named in objects.items()}
            return ()

        return partial(self._decode, self._mirror.dump(select), copies)

    def _decode(self, dump: kube.ClusterDump, copies: dict[ApiResource, Objects]) -> DecodedInput:
        # An update that fails halfway must not be built on.
        watched, self._watched = self._watched, None
        if watched is None or watched.is_worn:
            watched = WatchedObjects(with_preferences=self._with_preferences)
        for resource, objects in copies.items():
            watched.update(resource, objects, self._mirror.source_name(resource))
        self._watched = watched

        decoder = InputDecoder(with_preferences=self._with_preferences, namespace=self._namespace)
        decoder.start_from(watched.collector)
        optional = DEPLOYMENTS.kind, EVENTS.kind
        denied = tuple(item for item in dump.denied if item.kind not in optional)
        unserved = tuple(item for item in dump.unserved if item.kind not in optional)
        dump = replace(dump, denied=denied, unserved=unserved)
        errors = [error for api, error in self._mirror.unread.items() if api.kind == EVENTS.kind]
        self._latest = _DecodedCopy(decoder, dump, watched.events, errors)
        return self._finish(self._latest, self._files)

    def _finish(self, copy: _DecodedCopy, files: Sequence[InputSource]) -> DecodedInput:
        decoded = copy.decoder.with_sources([*files, *copy.dump.sources]).finish()
        decoded = cluster_input.as_live(decoded, copy.dump)
        decoded = cluster_input.with_events(decoded, copy.events, copy.event_errors)
        return cluster_input.add_published_groups(decoded, self._cluster)


def event_resources(queries: Iterable[tuple[str, str]]) -> list[ApiResource]:
    return [replace(EVENTS, namespace=name, field_selector=fields) for name, fields in queries]


def deployment_resources(namespaces: Iterable[str]) -> list[ApiResource]:
    """An empty namespace means all."""
    valid = (name for name in namespaces if not name or cluster_input.is_namespace(name))
    return [replace(DEPLOYMENTS, namespace=name) for name in sorted(valid)]
