"""Ordering of suggested changes."""

from springtide.engine.explain.changes import ChangeKind, SuggestedChange, smallest_first


def change(kind: ChangeKind, size: float = 1.0) -> SuggestedChange:
    """Return a change of a kind and size."""
    return SuggestedChange(kind=kind, text="do it", subject="it", node="n", size=size)


def test_order_is_scale_up_then_repair_then_eviction_then_changes_to_the_pod() -> None:
    kinds = [
        ChangeKind.DROP_NODE_SELECTOR,
        ChangeKind.ASK_LESS,
        ChangeKind.DROP_HOST_PORT,
        ChangeKind.FREE_PODS,
        ChangeKind.MOVE_PODS,
        ChangeKind.RESTORE_NODE,
        ChangeKind.ADD_NODE,
    ]

    ordered = smallest_first([change(kind, 0.4) for kind in kinds])

    assert [entry.kind for entry in ordered] == kinds[::-1]


def test_reduction_by_more_than_half_comes_last() -> None:
    changes = [change(ChangeKind.ASK_LESS, 0.51), change(ChangeKind.ADD_NODE)]

    ordered = smallest_first(changes)

    assert [entry.kind for entry in ordered] == [ChangeKind.ADD_NODE, ChangeKind.ASK_LESS]


def test_changes_of_one_kind_are_sorted_stably_by_size() -> None:
    half, tenth, other = (change(ChangeKind.ASK_LESS, size) for size in (0.5, 0.1, 0.1))

    ordered = smallest_first([half, tenth, other])

    assert ordered == (tenth, other, half)
    assert ordered[0] is tenth
