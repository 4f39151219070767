"""Node group discovery: from nodes and pool definitions to a `NodeGroups` document.

Commands read the discovered document like one that a user wrote, so the output of
`springtide groups` gives the same plan. Submodules are imported only when they are needed.
"""

from msgspec.structs import replace

from springtide.base.annotations import AVOIDED_CARDS
from springtide.wire.documents import DecodedInput


def resolve_groups(decoded: DecodedInput, *, label: str = "") -> DecodedInput:
    """Return the input with its node groups, and with the assumptions behind them as notes.

    `NodeGroups` in the input turn discovery off, unless a `label` to group by is given.
    """
    if any(AVOIDED_CARDS in pod.annotations for pod in decoded.pods):
        from springtide.state.companion import without_steering  # noqa: PLC0415

        decoded = without_steering(decoded)
    if label or not decoded.groups:
        from springtide.apps.groups.discovery import discover  # noqa: PLC0415

        discovery = discover(decoded, label=label)
        replaced = (
            ("--group-by-label overrides the NodeGroups in the input.",) if decoded.groups else ()
        )
        decoded = replace(
            decoded,
            groups=discovery.groups(),
            notes=(*decoded.notes, *replaced, *discovery.notes),
            assumptions={**decoded.assumptions, **discovery.assumptions},
            problems=(*decoded.problems, *discovery.problems),
        )
    elif decoded.pool_objects:
        from springtide.apps.groups.karpenter_rules import with_companion  # noqa: PLC0415
        from springtide.apps.groups.pool_status import block_unready_groups  # noqa: PLC0415

        # An autoscaler's status defines no pool, and is applied to any groups.
        kinds = ", ".join(sorted({kind for kind, _, _ in decoded.pool_objects} - {"ConfigMap"}))
        note = (
            f"The NodeGroups in the input override its other definitions of node groups ({kinds})."
        )
        notes = (*decoded.notes, note) if kinds else decoded.notes
        decoded = block_unready_groups(with_companion(replace(decoded, notes=notes)))
    from springtide.apps.groups.scale_ups import with_scale_ups  # noqa: PLC0415

    decoded = with_scale_ups(decoded)
    if any(group.instance_type for group in decoded.groups):
        from springtide.apps.groups.catalog_devices import add_catalog_devices  # noqa: PLC0415

        return add_catalog_devices(decoded)
    return decoded
