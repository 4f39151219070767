"""The schema and CRD validation rules of a DeviceProfile's device list."""

from typing import Annotated, Final, Literal

import msgspec

from springtide.wire.config import fields
from springtide.wire.config.fields import (
    DEVICES_MAX,
    ENTRIES_MAX,
    INT32_MAX,
    NAME_CHARS_MAX,
    PLACEMENTS_MAX,
    SHAPES_MAX,
    cel_rule,
    field_meta,
    size_field,
)

MIG: Final = "mig"
UNKNOWN: Final = -1
"""An unknown NUMA node."""


class PlacementEntry(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A valid MIG placement: first slice and slice count."""

    # Qualified, because the field `size` shadows the function here.
    start: Annotated[int, fields.size_field("First slice.")]
    size: Annotated[int, fields.size_field("Number of slices.", minimum=1)]


class GeometryEntry(
    msgspec.Struct,
    frozen=True,
    kw_only=True,
    forbid_unknown_fields=True,
    rename={"memory_mib": "memoryMB", "cores": "core", "slices": "sliceCount"},
):
    """A MIG profile, with the field names that the device plugin registers."""

    name: Annotated[
        str, field_meta("MIG profile name, such as 1g.10gb.", minLength=1, maxLength=NAME_CHARS_MAX)
    ]
    memory_mib: Annotated[int, size_field("Memory of an instance, in MiB.", minimum=1)]
    cores: Annotated[int, size_field("Compute of an instance, in percent of the device.")]
    slices: Annotated[int, size_field("Number of device slices per instance.", minimum=1)]
    placements: Annotated[
        tuple[PlacementEntry, ...],
        field_meta("Valid placements of an instance.", minItems=1, maxItems=PLACEMENTS_MAX),
    ]


Score = Annotated[int, msgspec.Meta(extra_json_schema={"minimum": 0, "maximum": INT32_MAX})]
Numa = Annotated[int, msgspec.Meta(extra_json_schema={"minimum": UNKNOWN, "maximum": INT32_MAX})]
Row = Annotated[tuple[Score, ...], msgspec.Meta(extra_json_schema={"maxItems": DEVICES_MAX})]


class DeviceEntry(
    msgspec.Struct,
    frozen=True,
    kw_only=True,
    forbid_unknown_fields=True,
    rename={
        "memory_mib": "memoryMiB",
        "mig_geometries": "migGeometries",
    },
):
    """A set of identical devices."""

    vendor: Annotated[str, field_meta("The device family.", minLength=1, maxLength=NAME_CHARS_MAX)]
    count: Annotated[
        int, field_meta("Number of these devices per node.", minimum=1, maximum=DEVICES_MAX)
    ]
    slots: Annotated[int, size_field("Maximum number of containers that can share a device.")]
    memory_mib: Annotated[int, size_field("Memory per device, in MiB.")]
    cores: Annotated[int, size_field("Compute per device in percent, or AI cores for an NPU.")] = (
        100
    )
    type: Annotated[
        str,
        field_meta(
            "Device model, as registered by the device plugin.",
            minLength=1,
            maxLength=NAME_CHARS_MAX,
        ),
    ]
    mode: Annotated[
        Literal["hami-core", "mig", "mps"] | None,
        field_meta("Sharing mode. Defaults to that of the vendor's device plugin."),
    ] = None
    numa: Annotated[
        tuple[Numa, ...],
        field_meta(
            "NUMA node: one value for all devices, or one per device; -1 if unknown.",
            maxItems=DEVICES_MAX,
        ),
    ] = ()
    network: Annotated[
        tuple[Score, ...],
        field_meta(
            "Interconnect ID: one value for all devices, or one per device.", maxItems=DEVICES_MAX
        ),
    ] = ()
    attributes: Annotated[
        dict[str, str],
        field_meta(
            "Vendor properties: instanceType for AWS Neuron, profile IDs by name for Enflame DRS."
        ),
    ] = {}
    mig_geometries: Annotated[
        tuple[GeometryEntry, ...],
        field_meta("Supported MIG profiles; required in mode mig.", maxItems=SHAPES_MAX),
    ] = ()
    links: Annotated[
        tuple[Row, ...],
        field_meta(
            "Topology scores between devices, one row per device; the diagonal is ignored.",
            maxItems=DEVICES_MAX,
        ),
    ] = ()


ENTRY_RULES: Final = (
    cel_rule(
        "!has(self.numa) || self.numa.size() in [0, 1, self.count]",
        "specify one NUMA node per device, or one for all.",
        field="numa",
    ),
    cel_rule(
        "!has(self.network) || self.network.size() in [0, 1, self.count]",
        "specify one network per device, or one for all.",
        field="network",
    ),
    cel_rule(
        "!has(self.links) || self.links.size() == 0 || (self.links.size() == self.count "
        "&& self.links.all(row, row.size() == self.count))",
        "must be a square matrix with one row and one column per device.",
        field="links",
    ),
    cel_rule(
        "(has(self.mode) && self.mode == 'mig') "
        "== (has(self.migGeometries) && self.migGeometries.size() > 0)",
        "MIG profiles are required in mode mig and not allowed in other modes.",
        field="migGeometries",
    ),
)
LIST_RULE: Final = cel_rule(
    f"self.map(each, each.count).sum() <= {DEVICES_MAX}",
    f"a node can have at most {DEVICES_MAX} devices; reduce the counts.",
)
Entry = Annotated[
    DeviceEntry,
    msgspec.Meta(
        extra_json_schema={"x-kubernetes-validations": [dict(rule) for rule in ENTRY_RULES]}
    ),
]
Entries = Annotated[
    tuple[Entry, ...],
    field_meta("Devices in registration order, one entry per set of identical devices.", LIST_RULE,
         maxItems=ENTRIES_MAX),
]  # fmt: skip
