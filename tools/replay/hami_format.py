"""Converts inventories, usage and scores to the format of the HAMi recordings."""

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
from msgspec import structs

from springtide.base.quantity import Quantity
from springtide.model.device import Device, DeviceShare, DeviceView, Inventory
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.wire.hami.keys import DEVICE_CORDON
from springtide.wire.k8s import schema
from tools.replay.hami_families import Json, RecordedFamily


def schema_pod(pod: Json) -> schema.Pod:
    return msgspec.json.decode(json.dumps({"kind": "Pod", **pod}), type=schema.Pod)


def fingerprint(node: Json, recorded: RecordedFamily) -> object:
    """Return what makes HAMi read a node's registration again."""
    annotations = node["metadata"].get("annotations", {})
    allocatable = node["status"].get("allocatable", {})
    if not any(recorded.handshakes):
        keys = [key for entry in recorded.family.registrations() for key in entry.annotations]
        return [annotations.get(key) for key in keys if key != DEVICE_CORDON]
    return [
        (annotations.get(key), allocatable.get(name)) for key, name in recorded.registers.values()
    ]


def recorded_form(inventory: Inventory) -> list[dict[str, Any]]:
    """Return an inventory as the recording writes it; a mode that we derive is not in it."""
    is_ascend = inventory.family == "Ascend"
    derived = {"mode": ""} if is_ascend else {"network": None}
    return [_recorded_device(structs.replace(device, **derived)) for device in inventory.devices]


def recorded_devices(by_type: Json, recorded: RecordedFamily) -> list[dict[str, Any]]:
    """Return a family's recorded devices. Custom info other than Ascend's shows in placements only."""
    ignored = "" if recorded.family.name == "Ascend" else "custominfo"
    return [
        {key: value for key, value in device.items() if key != ignored}
        for device_type in recorded.registers
        for device in by_type.get(device_type, ())
    ]


def is_allocation(key: str) -> bool:
    """Return whether an annotation lists devices per container in HAMi's common format."""
    return key.startswith("hami.io/") and key.endswith(("-allocated", "-to-allocate"))


def comparable(
    annotations: Mapping[str, str | None], families: Sequence[RecordedFamily], *, is_any_order: bool
) -> dict[str, object]:
    """Mask times, parse JSON, and drop padding along with the families that have only padding."""
    forms = {key: _comparable(key, text, is_any_order) for key, text in annotations.items() if text}
    for recorded in families:
        written = recorded.family.written_annotations() & forms.keys()
        if not any(forms[key] for key in written if is_allocation(key)):
            forms |= dict.fromkeys(written)
    return {key: form for key, form in forms.items() if form}


def _comparable(key: str, text: str, is_any_order: bool) -> object:  # noqa: FBT001
    if key.lower().endswith("time"):
        return "<time>"
    if is_allocation(key):
        bare = unpadded(text)
        return sorted(re.split("[:;]", bare)) if is_any_order and bare else bare
    if not text.startswith(("[", "{", "null")):
        return text
    return _sorted(json.loads(text)) if is_any_order else json.loads(text)


def _sorted(value: object) -> object:
    return sorted(map(_sorted, value), key=json.dumps) if isinstance(value, list) else value


def _recorded_device(device: Device) -> dict[str, Any]:
    form: dict[str, Any] = {
        "id": device.id, "index": device.index, "count": device.slots,
        "devmem": device.memory_mib, "devcore": device.cores, "type": device.type,
        "numa": device.numa, "health": device.is_healthy,
    }  # fmt: skip
    if device.mode:
        form["mode"] = device.mode
    if device.mig_profiles:
        form["migProfiles"] = [
            {
                "name": profile.name,
                "memoryMB": profile.memory_mib,
                "core": profile.cores,
                "sliceCount": profile.slices,
                "placements": [{"start": p.start, "size": p.size} for p in profile.placements],
            }
            for profile in device.mig_profiles
        ]
    if device.network is not None:
        form["custominfo"] = {"NetworkID": device.network}
    if device.links:
        form["pairScore"] = dict(device.links)
    return form


def usage_of(ledger: Ledger) -> dict[str, dict[str, dict[str, Any]]]:
    """Return the use of every card in the recorded form, MIG without profile names."""
    usage = {}
    for name, row in ledger.rows.items():
        views = [ledger.view(row, family) for family in ledger.devices]
        cards = {
            device_id: card
            for view in views
            if view is not None
            for device_id, card in card_usage(view).items()
        }
        if cards:
            usage[name] = cards
    return usage


def card_usage(view: DeviceView) -> dict[str, dict[str, Any]]:
    """Return the use of one node's cards in the recorded form."""
    cards: dict[str, dict[str, Any]] = {}
    for device, usage in zip(view.inventory.devices, view.usages, strict=True):
        card: dict[str, Any] = {}
        if usage.slots or usage.memory_mib or usage.cores:
            card = {"used": usage.slots, "mem": usage.memory_mib, "cores": usage.cores}
        if usage.occupied:
            card["mig"] = sorted(f"{place.start}+{place.size}" for place in usage.occupied)
        if usage.opaque or not device.is_healthy:
            card["health"] = False
        if card:
            cards[device.id] = card
    return cards


def without_profiles(usage: Json) -> dict[str, dict[str, Any]]:
    """Return recorded usage with MIG placements only."""
    return {
        node: {
            card: {
                key: sorted(item.split("@")[1] for item in value) if key == "mig" else value
                for key, value in entry.items()
            }
            for card, entry in cards.items()
        }
        for node, cards in usage.items()
    }


def allocations_of(pod: Pod) -> list[str]:
    """Return the keys of the pod's allocation annotations."""
    return [key for key in pod.annotations if key.endswith("-allocated")]


def unpadded(text: str) -> str:
    """Return an allocation as HAMi writes it: without the entries of containers without cards."""
    return "".join(f"{segment};" for segment in text.split(";") if segment)


def nano(quantities: Mapping[str, Quantity]) -> dict[str, int]:
    """Return quantities as comparable integers."""
    return {name: quantity.nano for name, quantity in quantities.items()}


def format_scores(scores: Mapping[str, float]) -> dict[str, str]:
    """Format scores as HAMi does, without the sign that encodes the policy."""
    return {name: f"{abs(score):.2f}" for name, score in scores.items()}


def sorted_shares(shares: Sequence[DeviceShare]) -> list[DeviceShare]:
    """Return shares in a comparable order."""
    return sorted(shares, key=lambda share: (share.position, share.slots, share.memory_mib))
