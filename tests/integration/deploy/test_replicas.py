"""deploy/replicas grants only what the Kubernetes store needs, and no scaling."""

import asyncio
import re
from typing import Final

from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.machine import MachineWallClock, SeededRng
from springtide.replicas.apps.manifests import ManifestOptions
from springtide.replicas.apps.manifests.rbac import build_role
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
from tests.support.fakes.kube_api import DirectTransport, KubeApi, ReceivedRequest
from tests.support.fakes.object_store import ObjectStore
from tests.support.fakes.virtual_time import LoopClock, run
from tests.support.harness.deploy_replicas import Right, granted

STATUS: Final = ScalingStatus(current=1, expect=2, start_ms=1, end_ms=2, scaling_ms=3, generation=1)
SELECTED: Final = re.compile(r"metadata\.name=(?P<name>[^,]+)")


def used(asked: ReceivedRequest) -> Right:
    """Return the right that a request needs, by name where it may be granted so."""
    matched = re.fullmatch(
        r"/(?:api|apis/(?P<group>[^/]+))/v1/namespaces/default/(?P<resource>\w+)"
        r"(?:/(?P<name>[\w-]+))?(?:/(?P<part>\w+))?",
        asked.path,
    )
    assert matched is not None, asked.path
    resource = "/".join(filter(None, (matched["resource"], matched["part"])))
    selected = SELECTED.fullmatch(asked.query.get("fieldSelector", ""))
    name = matched["name"] or (selected["name"] if selected else "")
    verb = {"POST": "create", "PUT": "update", "PATCH": "patch"}.get(asked.method, "get")
    if not matched["name"] and verb == "get":
        verb = "watch" if "watch" in asked.query else "list"
    return matched["group"] or "", resource, "" if resource == "pods" else name, verb


async def lived(api: KubeApi) -> None:
    """Do all that a member ever does."""
    clock = LoopClock()
    store = KubernetesStore(
        KubeCluster(DirectTransport(api), waiting=InformerTiming(clock=clock, rng=SeededRng(1))),
        KubernetesStoreConfig(
            namespace="default", pod="chat-0", workload="chat", selector="app=chat"
        ),
        pace=KubernetesStoreTiming(clock=clock, calendar=MachineWallClock(), rng=SeededRng(1)),
    )
    told: asyncio.Queue[StoreEvent] = asyncio.Queue()
    following = asyncio.create_task(store.follow(told.put_nowait))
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
    while not isinstance(await told.get(), ValuesRead):
        pass
    await store.delete_record(1, "b")
    await store.release(lock.token)
    await store.leave()
    following.cancel()
    await asyncio.wait([following])


def test_the_rights_of_members_are_enough_and_no_more() -> None:
    """Covers R-2 in part."""
    objects = ObjectStore()
    objects.create(
        ("", "pods"), "default", {"metadata": {"name": "chat-0", "labels": {"app": "chat"}}}
    )
    workload = {"metadata": {"name": "chat"}, "status": {"replicas": 3}}
    objects.create(("apps", "statefulsets"), "default", workload)
    api = KubeApi(objects)

    run(lived(api))

    assert {used(each) for each in api.asked} == set(granted())


def test_no_right_of_members_scales_anything() -> None:
    """Covers R-2."""
    rights = list(granted())

    others = [each for each in rights if each[1].startswith(("statefulsets", "deployments"))]
    assert {verb for *_, verb in others} == {"get"}
    assert not any("*" in each for right in rights for each in right)


def test_a_composed_role_grants_what_the_example_does() -> None:
    settings = ReplicaSettings(workload=WorkloadIdentity(name="chat", kind="StatefulSet"))

    composed = build_role(settings, ManifestOptions(namespace="default"))

    assert set(granted(composed["rules"])) == set(granted())
