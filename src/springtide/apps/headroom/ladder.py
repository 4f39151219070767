"""The ladder of standard pod sizes: device fractions, whole devices, or CPU and memory."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.apps.headroom import display_names
from springtide.apps.headroom.queries import HeadroomQuery
from springtide.apps.headroom.synthetic_pods import SyntheticPodContext, build_query
from springtide.base.quantity import parse
from springtide.engine.devices.family import DevicePortion, PodResources
from springtide.model.device import model_name
from springtide.model.device_columns import DeviceColumns
from springtide.model.ledger import Ledger
from springtide.model.rejection import Rejection

PARTS: Final = (8, 4, 2)
WHOLE: Final = (1, 2, 4, 8)
PLAIN: Final = (("1", "4Gi"), ("2", "8Gi"), ("4", "16Gi"), ("8", "32Gi"), ("16", "64Gi"))


def ladder(ledger: Ledger, context: SyntheticPodContext) -> list[HeadroomQuery]:
    """Return the ladder of every device type, up to the largest node's device count."""
    plain_rows = context.plain.rows
    if not context.types and not plain_rows:
        return [_plain(cpu, memory, context) for cpu, memory in PLAIN]
    hami = [
        replace(query, rows=_registered_rows(ledger, family)) if plain_rows else query
        for family, types in context.types.items()
        for name in types
        for query in _type_ladder(ledger.devices[family], name, context)
    ]
    return [*hami, *_extended_resources(context.without_hami())]


def _registered_rows(ledger: Ledger, family: str) -> frozenset[int]:
    return frozenset(np.flatnonzero(ledger.is_registered(family, np.arange(ledger.count))).tolist())


def _extended_resources(context: SyntheticPodContext) -> Iterator[HeadroomQuery]:
    """Yield the ladders of plain accelerators and of extended resources that DRA provides."""
    plain = context.plain
    limits: dict[tuple[str, str], dict[int, int]] = defaultdict(dict)
    for accelerator, units in plain.units.items():
        if accelerator.replicas > 1:
            # A second replica of a shared device gives a pod no more of it.
            limits[f"{accelerator.type} replica", accelerator.resource].update(
                dict.fromkeys(units, 1)
            )
        else:
            limits[accelerator.type, accelerator.resource].update(units)
    for key, cards in plain.dra_units.items():
        limits[key].update(cards)
    for (title, resource), by_row in limits.items():
        for count in WHOLE:
            if count <= max(by_row.values()):
                query = _ladder_query(
                    f"{count} {title}", PodResources(((resource, parse(str(count))),)), context
                )
                yield replace(query, device=title, portion=str(count), rows=frozenset(by_row))


def device_types(ledger: Ledger) -> Mapping[str, tuple[str, ...]]:
    """Return the device types in the cluster, by family."""
    by_family = {family: _present(columns) for family, columns in ledger.devices.items()}
    return {family: types for family, types in by_family.items() if types}


def _present(columns: DeviceColumns) -> tuple[str, ...]:
    is_present = np.arange(columns.width) < columns.count[:, None]
    codes = np.bincount(columns.model[is_present], minlength=len(columns.types))
    return tuple(
        name for name, count in zip(columns.types.values, codes.tolist(), strict=True) if count
    )


def _type_ladder(
    columns: DeviceColumns, name: str, context: SyntheticPodContext
) -> Iterator[HeadroomQuery]:
    is_present = np.arange(columns.width) < columns.count[:, None]
    matching = is_present & (columns.model == columns.types.code(name))
    sizes = np.sort(columns.memory_total[matching])
    memory = int(sizes[len(sizes) // 2])
    max_count = int(matching.sum(axis=1).max())
    title = model_name(columns.family, name)
    parts = [(f"1/{part}", memory // part) for part in PARTS if memory // part]
    others = tuple(other for other in context.types[columns.family] if other != name)
    restricted = DevicePortion(types=(name,), other_types=others)
    steps = [
        *(
            (label, f"{label} of {title} ({mib} MiB)", replace(restricted, memory_mib=mib))
            for label, mib in parts
        ),
        *(
            (str(count), f"{count} whole {title}", replace(restricted, count=count))
            for count in WHOLE
            if count <= max_count
        ),
    ]
    for label, text, portion in steps:
        resources = context.families[columns.family].to_resources(portion)
        if not isinstance(resources, Rejection):
            yield replace(_ladder_query(text, resources, context), device=title, portion=label)


def _ladder_query(
    text: str, resources: PodResources, context: SyntheticPodContext
) -> HeadroomQuery:
    return build_query(
        display_names.slug(text.partition(" (")[0]),
        "Ladder",
        text,
        dict(resources.requests),
        context,
        annotations=dict(resources.annotations),
    )


def _plain(cpu: str, memory: str, context: SyntheticPodContext) -> HeadroomQuery:
    text = f"cpu={cpu} memory={memory}"
    amounts = {"cpu": parse(cpu), "memory": parse(memory)}
    return build_query(display_names.slug(text), "Ladder", text, amounts, context, annotations={})
