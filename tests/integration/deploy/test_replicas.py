"""deploy/replicas grants only what the Kubernetes store needs, and no scaling."""

import asyncio
import re
from typing import Final

from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.machine import MachineWallClock, SeededRng
from springtide.model.deletion_costs import MANAGED_COST_ANNOTATION
from springtide.replicas.apps.manifests import ManifestOptions
from springtide.replicas.apps.manifests.policy import OWN_ANNOTATIONS, PEER_ANNOTATIONS, POLICY
from springtide.replicas.apps.manifests.rbac import build_role
from springtide.replicas.engine.load_costs import load_cost_patch
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.values import ValueFolder, ValueKey
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store import ABSENT, StatusWrite, StoreEvent, ValuesRead
from springtide.replicas.store.kubernetes import (
    KubernetesStore,
    KubernetesStoreConfig,
    KubernetesStoreTiming,
)
from springtide.replicas.wire.pods import COST
from springtide.runtime.virtual_time import LoopClock, run
from tests.support.fakes.kube_api import DirectTransport, KubeApi, ReceivedRequest
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.deploy_replicas import Permission, granted_permissions

STATUS: Final = ScalingStatus(current=1, expect=2, start_ms=1, end_ms=2, scaling_ms=3, generation=1)
SELECTED: Final = re.compile(r"metadata\.name=(?P<name>[^,]+)")


def required_permission(request: ReceivedRequest) -> Permission:
    """Return the permission that a request needs, by resource name where RBAC allows that."""
    matched = re.fullmatch(
        r"/(?:api|apis/(?P<group>[^/]+))/v[12]/namespaces/default/(?P<resource>\w+)"
        r"(?:/(?P<name>[\w-]+))?(?:/(?P<part>\w+))?",
        request.path,
    )
    assert matched is not None, request.path
    resource = "/".join(filter(None, (matched["resource"], matched["part"])))
    selected = SELECTED.fullmatch(request.query.get("fieldSelector", ""))
    name = matched["name"] or (selected["name"] if selected else "")
    verb = {"POST": "create", "PUT": "update", "PATCH": "patch"}.get(request.method, "get")
    if not matched["name"] and verb == "get":
        verb = "watch" if "watch" in request.query else "list"
    return matched["group"] or "", resource, "" if resource == "pods" else name, verb


async def exercise_store(api: KubeApi, *, is_observing: bool) -> None:
    """Call every store operation that a member uses."""
    clock = LoopClock()
    store = KubernetesStore(
        KubeCluster(DirectTransport(api), timing=InformerTiming(clock=clock, rng=SeededRng(1))),
        KubernetesStoreConfig(
            namespace="default",
            pod="chat-0",
            workload="chat",
            selector="app=chat",
            is_observing=is_observing,
        ),
        pace=KubernetesStoreTiming(clock=clock, calendar=MachineWallClock(), rng=SeededRng(1)),
    )
    events: asyncio.Queue[StoreEvent] = asyncio.Queue()
    watch = asyncio.create_task(store.follow(events.put_nowait))
    member = await store.own_member(boot="b")
    assert member == Member(id=0, name="chat-0", has_ordinal=True, index=1, boot="b", target="chat")
    await store.join(member)
    lock = await store.acquire("chat-0", ttl_ms=15_000)
    assert lock is not None
    await store.put_status(StatusWrite(token=lock.token, revision=ABSENT, status=STATUS))
    await store.renew(lock.token)
    key = ValueKey(ValueFolder(name="rooms"))
    store.look_at({key.folder})
    await store.put_value(key, "8")
    await store.put_value(key, "9")
    await store.put_record(1, ProtectionRecord(member="chat-0", boot="b", at_ms=1))
    assert await store.replicas() == 3
    assert await store.autoscaler_minimum() == 0
    while not isinstance(await events.get(), ValuesRead):
        pass
    await store.delete_record(1, "b")
    await store.release(lock.token)
    await store.leave()
    watch.cancel()
    await asyncio.wait([watch])


def test_member_role_grants_exactly_the_permissions_used_in_both_modes() -> None:
    objects = ObjectStore()
    objects.create(
        ("", "pods"), "default", {"metadata": {"name": "chat-0", "labels": {"app": "chat"}}}
    )
    workload = {"metadata": {"name": "chat"}, "spec": {"replicas": 3}}
    objects.create(("apps", "statefulsets"), "default", workload)
    api = KubeApi(objects)

    run(exercise_store(api, is_observing=True))
    run(exercise_store(api, is_observing=False))

    assert {required_permission(request) for request in api.requests} == set(granted_permissions())


def test_member_role_cannot_scale_workloads() -> None:
    allowed = list(granted_permissions())

    on_workloads = [
        permission
        for permission in allowed
        if permission[1].startswith(("statefulsets", "deployments"))
    ]
    assert {verb for *_, verb in on_workloads} == {"get"}
    assert not any("*" in part for permission in allowed for part in permission)


def test_generated_role_grants_the_same_as_the_example() -> None:
    settings = ReplicaSettings(workload=WorkloadIdentity(name="chat", kind="StatefulSet"))

    generated = build_role(settings, ManifestOptions(namespace="default", without=(POLICY,)))

    assert set(granted_permissions(generated["rules"])) == set(granted_permissions())


def test_policy_allows_the_costs_that_sidecars_write() -> None:
    costs = load_cost_patch({MANAGED_COST_ANNOTATION: "-5"}, 1)

    assert set(costs) <= set(OWN_ANNOTATIONS)
    assert PEER_ANNOTATIONS == (COST,)
