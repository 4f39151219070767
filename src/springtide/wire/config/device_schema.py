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

    # Qualified, because from Python 3.14 the field `size` shadows the function here.
    start: Annotated[int, fields.size_field("First slice.")]
    size: Annotated[int, fields.size_field("Number of slices.", least=1)]


class GeometryEntry(
    msgspec.Struct,
    frozen=True,
    kw_only=True,
    forbid_unknown_fields=True,
    rename={"memory_mib": "memoryMB", "cores": "core", "slices": "sliceCount"},
):
    """A MIG profile, with the field names that the device plugin registers."""

    name: Annotated[str, field_meta("Such as 1g.10gb.", minLength=1, maxLength=NAME_CHARS_MAX)]
    memory_mib: Annotated[int, size_field("Memory of an instance, in MiB.", least=1)]
    cores: Annotated[int, size_field("Compute of an instance, in percent of the device.")]
    slices: Annotated[int, size_field("Slices of the device that an instance takes.", least=1)]
    placements: Annotated[
        tuple[PlacementEntry, ...],
        field_meta("Where instances may sit.", minItems=1, maxItems=PLACEMENTS_MAX),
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
        int, field_meta("How many such devices a node has.", minimum=1, maximum=DEVICES_MAX)
    ]
    slots: Annotated[int, size_field("How many containers may share one.")]
    memory_mib: Annotated[int, size_field("Memory of one, in MiB.")]
    cores: Annotated[int, size_field("Compute of one, in percent; of an NPU its AI cores.")] = 100
    type: Annotated[
        str,
        field_meta("As the device plugin registers it.", minLength=1, maxLength=NAME_CHARS_MAX),
    ]
    mode: Annotated[
        Literal["hami-core", "mig", "mps"] | None,
        field_meta(
            "How one is shared; without it, as the vendor's plugin does unless told otherwise."
        ),
    ] = None
    numa: Annotated[
        tuple[Numa, ...],
        field_meta(
            "NUMA node: one value for all, or one a device; -1 where it is not known.",
            maxItems=DEVICES_MAX,
        ),
    ] = ()
    network: Annotated[
        tuple[Score, ...],
        field_meta(
            "Number of the fast network: one value for all, or one a device.", maxItems=DEVICES_MAX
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
        field_meta("The instance shapes of mode mig.", maxItems=SHAPES_MAX),
    ] = ()
    links: Annotated[
        tuple[Row, ...],
        field_meta(
            "Scores between the devices, one row a device; the diagonal says nothing.",
            maxItems=DEVICES_MAX,
        ),
    ] = ()


ENTRY_RULES: Final = (
    cel_rule(
        "!has(self.numa) || self.numa.size() in [0, 1, self.count]",
        "give one NUMA node a device, or one for all.",
        field="numa",
    ),
    cel_rule(
        "!has(self.network) || self.network.size() in [0, 1, self.count]",
        "give one network a device, or one for all.",
        field="network",
    ),
    cel_rule(
        "!has(self.links) || self.links.size() == 0 || (self.links.size() == self.count "
        "&& self.links.all(row, row.size() == self.count))",
        "make it a table of as many rows as there are devices, with as many scores each.",
        field="links",
    ),
    cel_rule(
        "(has(self.mode) && self.mode == 'mig') "
        "== (has(self.migGeometries) && self.migGeometries.size() > 0)",
        "mode mig needs at least one instance shape, and shapes belong to mode mig.",
        field="migGeometries",
    ),
)
LIST_RULE: Final = cel_rule(
    f"self.map(each, each.count).sum() <= {DEVICES_MAX}",
    f"a node has {DEVICES_MAX} devices at most; correct the counts.",
)
Entry = Annotated[
    DeviceEntry,
    msgspec.Meta(
        extra_json_schema={"x-kubernetes-validations": [dict(each) for each in ENTRY_RULES]}
    ),
]
Entries = Annotated[
    tuple[Entry, ...],
    field_meta("Equal devices, one entry each kind, in the order of registration.", LIST_RULE,
         maxItems=ENTRIES_MAX),
]  # fmt: skip
