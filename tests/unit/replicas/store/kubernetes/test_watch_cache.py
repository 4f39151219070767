"""The watch cache when watches lag behind direct reads."""

from springtide.edge.cluster import Added, Deleted, InformerEvent, Updated
from springtide.model.config_map import ConfigMap
from springtide.model.lease import Lease
from springtide.replicas.store import ABSENT, LockRead
from springtide.replicas.store.kubernetes.observed_lease import ObservedLease
from springtide.replicas.store.kubernetes.watch_cache import CachedConfigMap

LEASE = Lease(namespace="t", name="chat", holder="a", duration_s=15, transitions=3, version="10")
FREED = Lease(namespace="t", name="chat", duration_s=1, transitions=3, version="12")


def config(version: str, uid: str = "u") -> ConfigMap:
    """Return a state of the object."""
    return ConfigMap(namespace="t", name="m", uid=uid, version=version)


def updated(version: str, uid: str = "u") -> InformerEvent[ConfigMap]:
    """Return the watch event for this version."""
    return Updated(key="t/m", uid=uid, version=version, record=config(version, uid))


def test_event_older_than_the_last_read_is_ignored() -> None:
    cache = CachedConfigMap()
    cache.on_event(updated("7"))
    cache.apply_read(config("9"), changes_before=cache.changes)

    cache.on_event(updated("8"))
    assert cache.config == config("9")
    cache.on_event(updated("10"))
    assert cache.config == config("10")


def test_read_is_ignored_if_a_newer_event_arrived_meanwhile() -> None:
    cache = CachedConfigMap()
    cache.on_event(updated("7"))
    before = cache.changes
    cache.on_event(updated("9"))

    cache.apply_read(config("8"), changes_before=before)
    assert cache.config == config("9")
    cache.apply_read(None, changes_before=before)
    assert cache.config == config("9")
    cache.apply_read(config("10"), changes_before=before)
    assert cache.config == config("10")


def test_read_applies_even_if_the_resource_version_went_back() -> None:
    cache = CachedConfigMap()
    cache.on_event(updated("700"))

    cache.apply_read(config("8"), changes_before=cache.changes)
    assert cache.config == config("8")


def test_recreated_object_replaces_the_old_one_despite_a_lower_version() -> None:
    cache = CachedConfigMap()
    cache.on_event(updated("700"))
    cache.on_event(updated("8", uid="v"))
    assert cache.config == config("8", uid="v")

    cache.on_event(Deleted("t/m", "u"))
    assert cache.config == config("8", uid="v")
    cache.on_event(Deleted("t/m", "v"))
    assert cache.config is None


def test_late_lease_event_does_not_replace_a_newer_read() -> None:
    observed = ObservedLease()
    observed.observe(FREED, 1.0)

    observed.on_event(LEASE, 2.0)
    assert observed.read(2.0) == LockRead(ABSENT)
    assert observed.is_free(2.0)


def test_a_lease_is_free_when_it_was_not_seen_to_change_for_its_duration() -> None:
    observed = ObservedLease()
    assert observed.is_free(0.0)
    observed.on_event(LEASE, 1.0)
    observed.on_event(LEASE, 5.0)

    assert observed.read(15.9) == LockRead(3, "a")
    assert observed.read(16.0) == LockRead(ABSENT)
    observed.on_event(None, 17.0)
    assert observed.expires_s is None


def test_lease_holder_without_transitions_has_token_one() -> None:
    observed = ObservedLease()
    observed.observe(Lease(namespace="t", name="chat", holder="x", duration_s=15), 0.0)

    assert observed.read(1.0) == LockRead(1, "x")


def test_added_event_fills_the_cache() -> None:
    cache = CachedConfigMap()

    cache.on_event(Added(key="t/m", uid="u", version="7", record=config("7")))
    assert (cache.config, cache.changes) == (config("7"), 1)
