"""Selects the objects that affect scheduling, as plain data with lists flattened.

Other kinds, including Secrets, are counted and dropped. ConfigMaps keep only the entries that
planning reads, and ServiceAccounts only their identity. Of the Events, those that explain a wait stay.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any, Final, TypeAlias

import msgspec

from springtide.base import kueue_keys
from springtide.wire import kubescheduler, priorities, snapshot_marker
from springtide.wire.ascend.keys import is_gang_config_map
from springtide.wire.configurations import embedded_configs, is_device_config
from springtide.wire.custom_resources import GROUP, KINDS
from springtide.wire.gang_records import is_gang_status
from springtide.wire.json_errors import DECODE_ERRORS
from springtide.wire.k8s import pool_kinds
from springtide.wire.k8s.api_resources import RESOURCES
from springtide.wire.k8s.input_events import KILLING, UNHEALTHY, read_event
from springtide.wire.k8s.kinds import API_KINDS, group_of
from springtide.wire.origin import Origin
from springtide.wire.snapshot.workloads import placeholder
from springtide.wire.source import InputSource
from springtide.wire.stream import DocumentReader, load, may_hold_workload

Object: TypeAlias = dict[str, Any]

NO_KIND: Final = "objects without a kind"
_KNOWN_KINDS: Final = {kind.key for kind in API_KINDS}
_CONFIGURATIONS: Final = {
    (kubescheduler.GROUP, kubescheduler.KIND),
    (kueue_keys.CONFIG_GROUP, kueue_keys.CONFIG_KIND),
}
_LISTABLE: Final = {
    (resource.group, resource.kind): resource
    for resource in RESOURCES
    if not resource.is_essential and resource.kind != "ConfigMap"
}


class _RawList(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    api_version: Any = None
    kind: str
    items: list[msgspec.Raw]


_RAW_ITEMS: Final = msgspec.json.Decoder(_RawList | list[msgspec.Raw])


class Selection(msgspec.Struct, frozen=True, kw_only=True):
    """What a selector has found besides the objects, such as the number omitted by kind.

    `empty_lists` has a typed list for each kind that was listed in full.
    """

    empty_lists: tuple[Object, ...] = ()
    left_out: dict[str, int]
    notes: tuple[str, ...] = ()


class ObjectSelector:
    """Passes the selected objects to `keep` in input order. Only one is plain data at a time.

    A long file can be read only once, so `share` gets each source that was read, or else its parts.
    """

    def __init__(
        self, keep: Callable[[Object], None], share: Callable[[InputSource], None] = lambda _: None
    ) -> None:
        self._keep = keep
        self._share = share
        self._reader = DocumentReader(self._consume)
        self._is_in_parts = False
        self._omitted: Counter[str] = Counter()
        self._listed_kinds: dict[tuple[str, str], None] = {}
        self._identities: dict[str, Object] = {}
        self._owner_uids: list[str] = []

    def read(self, sources: Iterable[InputSource]) -> None:
        """Select from the sources, or raise a DocumentError."""
        for source in sources:
            self._is_in_parts = source.rest is not None
            self._reader.read((source,))
            if not self._is_in_parts:
                self._share(source)

    def finish(self) -> Selection:
        """Keep the omitted owners of what was kept. Raises a DocumentError if input was skipped."""
        self._reader.read_completely(())
        # The owners give jobs their names. This loop also visits the owners of those that it adds.
        for uid in self._owner_uids:
            if uid in self._identities:
                self._add(self._identities.pop(uid))
        return Selection(
            empty_lists=tuple(
                {"apiVersion": version, "kind": f"{kind}List", "items": []}
                for version, kind in self._listed_kinds
            ),
            left_out=dict(sorted(self._omitted.items())),
            notes=self._reader.notes,
        )

    def _consume(self, data: bytes, origin: Origin) -> None:
        for document in _load_singly(data, origin):
            for item in _items(document, self._listed_kinds):
                self._add_item(item, origin)
        if self._is_in_parts:
            self._share(InputSource(origin.source, data, is_discovered=origin.is_discovered))

    def _add_item(self, item: object, origin: Origin) -> None:
        if pools := _cloud_pools(item, origin):
            for pool in pools:
                self._add(pool)
        elif (selected := _select(item)) is None:
            self._omitted[_kind(item) or NO_KIND] += 1
            self._identities.update(_identity(item))
        else:
            self._add(selected)

    def _add(self, value: Object) -> None:
        with suppress(KeyError, TypeError):
            uids = [owner["uid"] for owner in value["metadata"]["ownerReferences"]]
            self._owner_uids += [uid for uid in uids if isinstance(uid, str)]
        self._keep(value)


def _load_singly(data: bytes, origin: Origin) -> Iterator[object]:
    """Yield a document as plain data: an array by its entries, and a list as lists of one item."""
    try:
        raw = _RAW_ITEMS.decode(data)
    except msgspec.ValidationError:
        raw = None
    try:
        if isinstance(raw, list):
            for entry in raw:
                yield load(bytes(entry), origin)
        elif raw is not None and raw.items and raw.kind.endswith("List"):
            type_meta = {"apiVersion": raw.api_version, "kind": raw.kind}
            for item in raw.items:
                yield {**type_meta, "items": [load(bytes(item), origin)]}
        else:
            yield load(data, origin)
    except DECODE_ERRORS:
        # Raises the error again, with its offset in the document rather than in the item.
        load(data, origin)
        raise


def _items(value: object, listed_kinds: dict[tuple[str, str], None]) -> Iterator[object]:
    """Yield an object or a list's items, filling in the kind for typed lists.

    Records the API version and kind of a typed list in `listed_kinds`.
    """
    items = value.get("items") if isinstance(value, dict) else None
    if not isinstance(value, dict) or not _kind(value).endswith("List") or items is None:
        yield value
        return
    kind = _kind(value).removesuffix("List")
    type_meta = {"apiVersion": value.get("apiVersion"), "kind": kind} if kind else {}
    if resource := _LISTABLE.get((group_of(str(value.get("apiVersion"))), kind)):
        listed_kinds[f"{resource.group}/{resource.versions[0]}".lstrip("/"), kind] = None
    for item in items if isinstance(items, list) else []:
        if isinstance(item, dict):
            yield from _items({**type_meta, **item}, listed_kinds)


def _cloud_pools(value: object, origin: Origin) -> list[Object]:
    """Return the pools in the output of a cloud's command line tool, with only the used fields."""
    pools = (
        [] if _kind(value) else list(pool_kinds.cloud_objects(value, Origin(source=origin.label)))
    )
    if not pools:
        return []
    from springtide.wire.pools.cloud_output import used_fields  # noqa: PLC0415 - rarely needed

    return [used_fields(*pool) for pool in pools]


def _select(value: object) -> Object | None:
    """Return the part of an object that affects scheduling, or None."""
    if not isinstance(value, dict):
        return None
    kind, version = _kind(value), value.get("apiVersion")
    group = group_of(version) if isinstance(version, str) else ""
    if (group, kind) == ("", "ConfigMap"):
        return _configuration(value)
    if kind == "Event" and group in {"", "events.k8s.io"}:
        return _event(value)
    if (group, kind) == ("", "ServiceAccount"):
        metadata = value["metadata"] if isinstance(value.get("metadata"), dict) else {}
        identity = {key: metadata[key] for key in ("name", "namespace", "uid") if key in metadata}
        return {"apiVersion": "v1", "kind": kind, "metadata": identity}
    if not kind and may_hold_workload(msgspec.json.encode(value)):
        # Kept so that a plan of the snapshot reports it too.
        return value
    is_springtide = group in {GROUP, snapshot_marker.GROUP} or (kind in KINDS and not version)
    is_scheduler = (group, kind) in _CONFIGURATIONS
    is_known = (group, kind) in _KNOWN_KINDS or pool_kinds.is_pool_kind(group, kind)
    return (
        value
        if is_springtide or is_scheduler or is_known or is_device_config(value)
        else placeholder(value, group, kind)
    )


def _identity(value: object) -> dict[str, Object]:
    """Return by its UID what names a stored custom resource and its owners."""
    match value:
        case {"apiVersion": str(version), "metadata": {"uid": str(uid)} as stored} if (
            "." in version
        ):
            keys = stored.keys() & {"name", "namespace", "uid", "ownerReferences"}
            metadata = {key: stored[key] for key in sorted(keys)}
            return {uid: {"apiVersion": version, "kind": _kind(value), "metadata": metadata}}
        case _:
            return {}


def _configuration(config_map: Object) -> Object | None:
    is_status = pool_kinds.is_autoscaler_status(config_map) or is_gang_status(config_map)
    if is_status or is_gang_config_map(config_map):
        return config_map
    data = dict(embedded_configs(config_map))
    if (text := priorities.text_of(config_map)) is not None:
        data[priorities.KEY] = text
    without_data = {
        key: value for key, value in config_map.items() if key not in {"data", "binaryData"}
    }
    return {**without_data, "data": data} if data else None


def _kind(value: object) -> str:
    kind = value.get("kind") if isinstance(value, dict) else None
    return kind if isinstance(kind, str) else ""


def _event(value: dict[str, Any]) -> dict[str, Any] | None:
    label, event = read_event(msgspec.json.encode(value)) or ("", None)
    # A probe's message has the output of its command.
    if event is None or event.reason == UNHEALTHY:
        return None
    if event.is_warning or event.reason == KILLING:
        return value
    if event.component == "kubelet":
        # These name the images of all pods. Their times alone tell a pull from a stall.
        is_pull = event.reason in {"Pulling", "Pulled"}
        return {k: v for k, v in value.items() if k not in {"message", "note"}} if is_pull else None
    return value if label.startswith(("Pod/", "PersistentVolumeClaim/")) else None
