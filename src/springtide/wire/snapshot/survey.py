"""The first pass of anonymisation: finds the names and the relations that must survive it."""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from springtide.model.pod import Owner
from springtide.model.workload import HASH_LABEL
from springtide.wire.k8s.controllers.ownership import implied_owners
from springtide.wire.k8s.controllers.table import CLUSTER_KINDS
from springtide.wire.k8s.platforms import AUTOPILOT_NODE_PREFIX
from springtide.wire.snapshot.fields import ATTRIBUTES
from springtide.wire.snapshot.objects import Object
from springtide.wire.snapshot.pseudonyms import Pseudonyms

_PREFIXES: Final = {
    "Node": "node", "Pod": "pod", "Namespace": "ns", "PersistentVolumeClaim": "claim",
    "PersistentVolume": "volume", "StorageClass": "class", "DaemonSet": "daemons",
    "NodeGroups": "groups", "DeviceProfile": "profile",
}  # fmt: skip
_ACCELERATOR_DRIVER: Final = re.compile(r"[gnt]pu\.")
_COLLECTIONS: Final = (dict, list)
_NAME_SUFFIXES: Final = ("name", "Name", "namespace", "values")


def select(value: object, *path: str) -> list[object]:
    """Return the values at a path, entering every list on the way; the object may be malformed."""
    for depth, key in enumerate(path):
        if isinstance(value, list):
            return [found for item in value for found in select(item, *path[depth:])]
        if not isinstance(value, dict) or key not in value:
            return []
        value = value[key]
    if isinstance(value, list):
        return [found for item in value for found in select(item)]
    return [value]


def texts(value: object, *path: str) -> tuple[str, ...]:
    """Return the strings at a path."""
    return tuple(item for item in select(value, *path) if isinstance(item, str))


class _Outline(msgspec.Struct, frozen=True, kw_only=True):
    """The names in one object. A malformed object may have any number of each."""

    kind: str
    names: tuple[str, ...]
    namespaces: tuple[str, ...]
    node_names: tuple[str, ...]
    groups: tuple[str, ...]
    provider_ids: tuple[str, ...]
    drivers: tuple[str, ...]
    owners: tuple[str, ...]
    owner_kinds: tuple[str, ...]
    template_hashes: tuple[str, ...]
    uids: tuple[str, ...]
    claim_templates: tuple[str, ...]
    ephemeral_volumes: tuple[tuple[str, ...], ...]


def _outline(value: Object) -> _Outline:
    metadata, spec = value.get("metadata"), value.get("spec")
    references = select(metadata, "ownerReferences")
    volumes = [volume for volume in select(spec, "volumes") if isinstance(volume, dict)]
    return _Outline(
        kind=str(value.get("kind")),
        names=texts(metadata, "name"),
        namespaces=texts(metadata, "namespace"),
        node_names=texts(spec, "nodeName"),
        groups=texts(value, "groups", "name"),
        provider_ids=texts(spec, "providerID"),
        drivers=texts(spec, "driver"),
        owners=texts(references, "name"),
        owner_kinds=texts(references, "kind"),
        template_hashes=texts(metadata, "labels", HASH_LABEL),
        uids=texts(references, "uid") + texts(metadata, "uid"),
        claim_templates=texts(spec, "volumeClaimTemplates", "metadata", "name"),
        ephemeral_volumes=tuple(texts(item, "name") for item in volumes if "ephemeral" in item),
    )


class Survey:
    """What the objects contain, as far as one object's anonymisation depends on the others."""

    def __init__(self, objects: Iterable[Object]) -> None:
        self._outlines: list[_Outline] = []
        self._names: set[str] = set()
        self.attributes: set[str] = set()
        self.compared_keys: set[str] = set()
        for value in objects:
            self._outlines.append(_outline(value))
            self._visit(value, "")
        self.provider_ids = sorted({id_ for item in self._outlines for id_ in item.provider_ids})
        self.nodes = list(self._names_of("Node"))
        self.groups = [group for item in self._outlines for group in item.groups]

    def assign(self, pseudonyms: Pseudonyms) -> None:
        """Assign the pseudonyms that depend on the kind of an object or on other names."""
        pseudonyms.rank(self._names, pods=set(self._names_of("Pod")))
        _derive_autopilot_names(self.nodes, pseudonyms)
        for outline in self._outlines:
            for name in outline.names:
                pseudonyms.register(name, _PREFIXES.get(outline.kind, "object"))
            for name in outline.namespaces:
                pseudonyms.register(name, "ns")
            for name in outline.node_names:
                pseudonyms.register(name, "node")
            for name in outline.groups:
                pseudonyms.register(name, "group")
        for outline in self._outlines:
            for driver in outline.drivers:
                if prefix := _ACCELERATOR_DRIVER.match(driver):
                    pseudonyms.derive(driver, prefix[0] + pseudonyms.identifier(driver))
        for outline in self._outlines:
            _derive_generated_names(outline, pseudonyms)
        _derive_ordinal_names(self._outlines, pseudonyms)

    def _names_of(self, kind: str) -> Iterator[str]:
        for outline in self._outlines:
            if outline.kind == kind:
                yield from outline.names

    def _visit(self, value: object, field: str) -> None:
        if isinstance(value, dict):
            self._visit_map(value, field)
        elif isinstance(value, list):
            for item in value:
                self._visit(item, field)
        elif isinstance(value, str) and field.endswith(_NAME_SUFFIXES):
            self._names.add(value)

    def _visit_map(self, value: Object, field: str) -> None:
        if "operator" in value and value["operator"] in ("Gt", "Lt", "Gte", "Lte"):
            self.compared_keys.update(texts(value, "key"))
        has_only_names = field in {"labels", "annotations"}
        for key, item in value.items():
            if isinstance(item, str):
                if has_only_names or key.endswith(_NAME_SUFFIXES):
                    self._names.add(item)
            elif isinstance(item, _COLLECTIONS):
                if field in ATTRIBUTES and isinstance(item, dict):
                    self.attributes.add(key.rpartition("/")[2])
                self._visit(item, "name" if has_only_names else key)


def _derive_autopilot_names(nodes: Sequence[str], pseudonyms: Pseudonyms) -> None:
    """Keep the prefix of node names by which GKE Autopilot is recognized."""
    for name in nodes:
        if name.startswith(AUTOPILOT_NODE_PREFIX):
            pseudonyms.derive(name, AUTOPILOT_NODE_PREFIX + pseudonyms.name(name, "node"))


def _derive_ordinal_names(outlines: Sequence[_Outline], pseudonyms: Pseudonyms) -> None:
    """Keep the names of a StatefulSet's pods and claims, by which it finds those that exist."""
    stems: dict[str, tuple[str, ...]] = {}
    for outline in outlines:
        if outline.kind == "StatefulSet":
            for name in outline.names:
                stems[name] = (name,)
                stems |= {f"{claim}-{name}": (claim, name) for claim in outline.claim_templates}
    for outline in outlines:
        for name in outline.names:
            stem, _, ordinal = name.rpartition("-")
            if stem in stems and ordinal.isdecimal():
                pseudonyms.join(*stems[stem], ordinal)


def _derive_generated_names(outline: _Outline, pseudonyms: Pseudonyms) -> None:
    """Keep the form of names that controllers build from other names."""
    for owner in outline.owners:
        for kind in CLUSTER_KINDS.intersection(outline.owner_kinds):
            for _, name in implied_owners(Owner(kind=kind, name=owner, uid=""), {}):
                parent = pseudonyms.text(name)
                pseudonyms.derive(owner, f"{parent}-{pseudonyms.identifier(owner)[-5:]}")
        for suffix in outline.template_hashes:
            if owner.endswith(f"-{suffix}"):
                pseudonyms.join(owner.removesuffix(f"-{suffix}"), suffix)
    for uid in outline.uids:
        pseudonyms.derive(f"podgroup-{uid}", f"podgroup-{pseudonyms.uid(uid)}")
    for volume_names in outline.ephemeral_volumes:
        pseudonyms.join(*outline.names, *volume_names)
