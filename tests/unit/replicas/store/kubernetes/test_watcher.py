"""Store events after broken watches, failed reads, RBAC errors and recreated objects."""

import asyncio

import pytest
from msgspec.structs import replace

from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import (
    ABSENT,
    CONFIRM_S,
    Confirmed,
    MembersRead,
    RecordsRead,
    StatusRead,
    StatusWrite,
    StoreDeniedError,
    StoreUnavailable,
)
from tests.unit.replicas.store.kubernetes.harness import (
    CONFIG_MAPS,
    NAMESPACE,
    STATUS,
    FakeNamespace,
    run_scenario,
    watching,
)

DECIDED = ScalingStatus(current=3, expect=2, start_ms=1, end_ms=2, scaling_ms=3, generation=1)
RECORD = ProtectionRecord(member="chat-0", boot="b", at_ms=5)
MAPS = f"/api/v1/namespaces/{NAMESPACE}/configmaps/{STATUS}"
SETS = f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets"


async def decide(namespace: FakeNamespace, status: ScalingStatus = DECIDED) -> None:
    """Write a status while the lock is free."""
    store = namespace.store("chat-9")
    current = await store.read_status()
    await store.put_status(StatusWrite(token=ABSENT, revision=current.revision, status=status))


def test_broken_watches_emit_unavailable_and_then_a_full_resync() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        await decide(namespace)
        async with watching(namespace.store()) as events:
            before = events.mark
            namespace.api.fail_watches("cut")
            await asyncio.sleep(5)

            resync = events.all[before:]
            assert isinstance(resync[0], StoreUnavailable)
            assert isinstance(resync[-1], Confirmed)
            assert len(events.of(StoreUnavailable)) == 1
            assert sorted(map(repr, resync[1:-1])) == sorted(map(repr, events.all[: before - 1]))

    run_scenario(scenario)


def test_only_the_latest_state_is_emitted_when_watches_reconnect() -> None:
    """Nothing of what was in between."""

    async def scenario(namespace: FakeNamespace) -> None:
        await decide(namespace)
        store, other = namespace.store(), namespace.store("chat-1")
        async with watching(store) as events:
            namespace.api.fail_watches("cut")
            for generation in (2, 3, 4):
                await decide(namespace, replace(DECIDED, generation=generation))
            await other.put_record(1, RECORD)
            mark = events.mark
            await asyncio.sleep(5)

            assert [
                event.status.generation
                for event in events.of(StatusRead, since=mark)
                if event.status
            ] == [4]
            assert events.of(RecordsRead, since=mark) == [RecordsRead({1: RECORD})]

    run_scenario(scenario)


def test_failed_read_emits_unavailable_although_the_watches_are_up() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        await decide(namespace)
        async with watching(namespace.store()) as events:
            namespace.fail(MAPS, 500, times=3)
            mark = events.mark
            await asyncio.sleep(CONFIRM_S + 10)

            kinds = [type(event).__name__ for event in events.all[mark:]]
            assert kinds[0] == "StoreUnavailable"
            assert kinds.count("StoreUnavailable") == 1
            assert kinds.count("StatusRead") == kinds.count("MembersRead") == 1
            assert "Confirmed" in kinds

    run_scenario(scenario)


@pytest.mark.parametrize("denied", [MAPS, "/apis/coordination.k8s.io/v1/namespaces/t/leases"])
def test_members_are_emitted_while_only_the_pods_can_be_read(denied: str) -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        async with watching(namespace.store()) as events:
            namespace.fail(denied, 403, times=1000)
            namespace.api.fail_watches("cut")
            await asyncio.sleep(CONFIRM_S + 1)
            mark = events.mark
            namespace.pod("chat-1")
            await asyncio.sleep(CONFIRM_S + 1)

            (event,) = events.all[mark:]
            assert isinstance(event, MembersRead)
            assert [member.name for member in event.members] == ["chat-0", "chat-1"]

    run_scenario(scenario)


def test_unresponsive_server_emits_unavailable_within_the_confirm_interval() -> None:
    """A watch alone would be silent for minutes."""

    async def scenario(namespace: FakeNamespace) -> None:
        async with watching(namespace.store()) as events:
            mark = events.mark
            namespace.api.fail_watches("silence")
            namespace.hang(MAPS, times=1)
            await asyncio.sleep(CONFIRM_S + 1)

            assert events.of(StoreUnavailable, since=mark)

    run_scenario(scenario)


def test_recreated_status_object_is_emitted_as_absent_first() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        await decide(namespace)
        async with watching(namespace.store()) as events:
            mark = events.mark
            # Both changes happen before the first is delivered.
            deleted = namespace.objects.delete(CONFIG_MAPS, NAMESPACE, STATUS, {})
            recreated = {"metadata": {"name": STATUS}, "data": deleted["data"]}
            namespace.objects.create(CONFIG_MAPS, NAMESPACE, recreated)
            await asyncio.sleep(1)

            statuses = [event.status for event in events.of(StatusRead, since=mark)]
            assert statuses == [None, DECIDED]

    run_scenario(scenario)


def test_missing_permission_is_reported_with_its_resource() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        namespace.fail("/apis/coordination.k8s.io/v1/namespaces/t/leases", 403, times=5)
        async with watching(namespace.store(), settle_s=120) as events:
            assert "leases" in events.of(StoreUnavailable)[0].why
            assert events.of(Confirmed)

    run_scenario(scenario)


def test_store_is_unavailable_until_ordinals_start_is_read() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        workload = {"metadata": {"name": "chat"}, "spec": {"ordinals": {"start": 5}}}
        namespace.objects.create(("apps", "statefulsets"), NAMESPACE, workload)
        namespace.fail(SETS, 403, times=2)
        store = namespace.store("chat-6", ordinals_start=None)
        async with watching(store, settle_s=10) as events:
            assert len(events.of(StoreUnavailable)) == 1
            assert "ordinals_start" in events.of(StoreUnavailable)[0].why
            assert [member.index for member in events.of(MembersRead)[-1].members] == [2]

    run_scenario(scenario)


def test_ordinals_start_must_be_configured_without_permission_to_read_it() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        namespace.fail(SETS, 403, times=1)
        with pytest.raises(StoreDeniedError, match=r"Grant get .* or set ordinals_start"):
            await namespace.store(ordinals_start=None).ordinals_start()
        assert await namespace.store(ordinals_start=5).ordinals_start() == 5
        assert await namespace.store(ordinals_start=None, kind="Deployment").ordinals_start() == 0

    run_scenario(scenario)


def test_replicas_are_returned_only_if_the_workload_is_readable() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        surging = {"spec": {"replicas": 4}, "status": {"replicas": 5}}
        deployment = {"metadata": {"name": "chat"}, **surging}
        namespace.objects.create(("apps", "deployments"), NAMESPACE, deployment)

        assert await namespace.store().replicas() is None
        assert await namespace.store(kind="Deployment").replicas() == 4
        assert await namespace.store(kind="CloneSet").replicas() is None
        namespace.fail("/apis/apps", 403, times=1)
        assert await namespace.store(kind="Deployment").replicas() is None

    run_scenario(scenario)


def test_simultaneous_member_changes_are_batched() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        stores = [namespace.store(f"chat-{index}") for index in range(50)]
        async with watching(stores[0]) as events:
            mark = events.mark
            for index, store in enumerate(stores):
                await store.join(Member(id=index, name=f"chat-{index}", boot="b", is_target=True))
            await asyncio.sleep(1)

            assert len(events.of(MembersRead, since=mark)) <= 3
            assert all(member.is_target for member in events.of(MembersRead)[-1].members)

    run_scenario(scenario)


def test_deletion_cost_is_written_to_the_pod_and_emitted() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        store, _ = namespace.store(), namespace.store("chat-1")
        async with watching(store) as events:
            await store.set_cost("chat-1", -1000)
            await asyncio.sleep(1)

            assert [member.deletion_cost for member in events.of(MembersRead)[-1].members] == [
                0,
                -1000,
            ]
            with pytest.raises(StoreDeniedError, match="chat-7"):
                await store.set_cost("chat-7", 1)

    run_scenario(scenario)


def test_observing_store_has_its_own_lock_and_status_but_shares_records() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        store, observer = namespace.store(), namespace.store("chat-1", is_observing=True)
        first = await store.acquire("chat-0", ttl_ms=15_000)
        second = await observer.acquire("chat-1", ttl_ms=15_000)
        assert first is not None
        assert second is not None
        await observer.put_status(StatusWrite(token=second.token, revision=ABSENT, status=DECIDED))
        await observer.put_record(2, RECORD)

        assert await store.read_status() == StatusRead(status=None)
        async with watching(store) as events:
            assert events.of(RecordsRead) == [RecordsRead({2: RECORD})]

    run_scenario(scenario)


def test_concurrent_record_deletions_all_succeed() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        stores = [namespace.store(f"chat-{index}") for index in range(5)]
        for index, store in enumerate(stores, start=1):
            await store.put_record(index, RECORD)
        await asyncio.gather(
            *(store.delete_record(index, "b") for index, store in enumerate(stores, start=1))
        )
        async with watching(stores[0]) as events:
            assert events.of(RecordsRead) == [RecordsRead({})]

    run_scenario(scenario)


@pytest.mark.parametrize(
    ("change", "is_updating"),
    [
        ({"status": {"phase": "Pending"}}, True),
        ({"status": {"phase": "Failed"}}, False),
        ({"metadata": {"deletionTimestamp": "2100-01-01T00:00:00Z"}}, False),
        ({"metadata": {"labels": {"pod-template-hash": "a"}}}, False),
    ],
    ids=["not started", "evicted", "terminating", "same template"],
)
def test_deployment_is_updating_while_active_pods_have_different_templates(change, is_updating):
    async def scenario(namespace: FakeNamespace) -> None:
        for revision in "ab":
            namespace.pod(f"chat-{revision}", labels={"app": "chat", "pod-template-hash": revision})
        async with watching(namespace.store("chat-a", kind="Deployment")) as events:
            namespace.change_pod(change, "chat-b")
            await asyncio.sleep(1)

            assert events.of(MembersRead)[-1].is_updating is is_updating

    run_scenario(scenario)


def test_minimum_is_read_only_from_a_readable_hpa_of_this_workload():
    async def scenario(namespace: FakeNamespace) -> None:
        assert await namespace.store().autoscaler_minimum() == 0
        spec = {"minReplicas": 3, "scaleTargetRef": {"kind": "StatefulSet", "name": "chat"}}
        hpa = {"metadata": {"name": "chat"}, "spec": spec}
        namespace.objects.create(("autoscaling", "horizontalpodautoscalers"), NAMESPACE, hpa)

        assert await namespace.store().autoscaler_minimum() == 3
        assert await namespace.store(kind="Deployment").autoscaler_minimum() == 0
        namespace.fail("/apis/autoscaling", 403, times=1)
        assert await namespace.store().autoscaler_minimum() == 0

    run_scenario(scenario)
