"""The cache is bounded and scoped to one ledger."""

from springtide.engine.scheduler.framework.ledger_cache import ENTRIES_MAX, LedgerCache


def test_equal_keys_share_what_was_made_for_one_owner() -> None:
    recent: LedgerCache[int, list[int]] = LedgerCache()
    owner = object()

    first = recent.get(owner, 1, lambda: [1])

    assert recent.get(owner, 1, lambda: [2]) is first
    assert recent.get(object(), 1, lambda: [3]) == [3]


def test_what_is_remembered_is_bounded() -> None:
    recent: LedgerCache[int, list[int]] = LedgerCache()
    owner = object()
    first = recent.get(owner, 0, lambda: [0])

    for key in range(1, ENTRIES_MAX):
        recent.get(owner, key, lambda: [1])
    kept = recent.get(owner, 0, lambda: [2])

    assert kept is not first
