"""The cache is bounded and scoped to one ledger."""

from springtide.engine.scheduler.framework.ledger_cache import ENTRIES_MAX, LedgerCache


def test_equal_keys_share_a_value_for_one_owner() -> None:
    cache: LedgerCache[int, list[int]] = LedgerCache()
    owner = object()

    first = cache.get(owner, 1, lambda: [1])

    assert cache.get(owner, 1, lambda: [2]) is first
    assert cache.get(object(), 1, lambda: [3]) == [3]


def test_cache_size_is_bounded() -> None:
    cache: LedgerCache[int, list[int]] = LedgerCache()
    owner = object()
    first = cache.get(owner, 0, lambda: [0])

    for key in range(1, ENTRIES_MAX):
        cache.get(owner, key, lambda: [1])
    after_eviction = cache.get(owner, 0, lambda: [2])

    assert after_eviction is not first
