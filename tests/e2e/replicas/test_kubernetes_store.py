"""The Kubernetes store with only the RBAC permissions of deploy/replicas.

There are no kubelets; the tests write pod statuses.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any, Final

import pytest
from msgspec.structs import replace

from springtide.edge.cluster import STATEFUL_SETS, ForbiddenError, MetadataPatch, ObjectRef
from springtide.edge.kube import (
    ConnectionOptions,
    InformerTiming,
    KubeCluster,
    KubeConnection,
    connect,
)
from springtide.edge.kube.transport import MERGE_PATCH, ApiRequest
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.values import ValueFolder, ValueKey
from springtide.replicas.store import (
    ABSENT,
    MembersRead,
    RecordsRead,
    StatusRead,
    StatusWrite,
    ValuesRead,
)
from springtide.replicas.store.kubernetes import (
    KubernetesStore,
    KubernetesStoreConfig,
    KubernetesStoreTiming,
)
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import MISSING, ControlPlane, assets, control_plane
from tests.e2e.support.rbac import grant
from tests.support.harness.deploy_replicas import MANIFEST, granted_permissions
from tests.support.harness.stores import StoreEvents, eventually

PROGRAMS = assets()
USER: Final = "system:serviceaccount:default:chat"
PODS: Final = "/api/v1/namespaces/default/pods"
SETS: Final = "/apis/apps/v1/namespaces/default/statefulsets"
SCALE: Final = f"{SETS}/chat/scale"
AUDIT: Final = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "omitStages": ["RequestReceived"],
    "rules": [{"level": "Metadata", "users": [USER]}, {"level": "None"}],
}
TIMEOUT_S: Final = 20.0
LIMIT: Final = ValueKey(ValueFolder(name="rooms"), "eu/limit")
FIRST_ORDINAL: Final = 5

pytestmark = [
    pytest.mark.skipif(PROGRAMS is None, reason=MISSING),
    pytest.mark.timeout(120),
]


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """An API server with audit logging and three pods whose ordinals start at five."""
    assert PROGRAMS is not None
    folder = tmp_path_factory.mktemp("control-plane")
    policy = folder / "audit.json"
    policy.write_text(json.dumps(AUDIT), encoding="utf-8")
    options = PlaneOptions(
        users={"chat": f"chat-token,{USER},9"},
        api_flags=[
            f"--audit-policy-file={policy}",
            f"--audit-log-path={folder / 'audit.log'}",
            "--audit-log-mode=blocking",
        ],
    )
    with control_plane(PROGRAMS, folder, options) as plane:
        grant(plane, MANIFEST)
        plane.create(SETS, stateful_set())
        status = {"status": {"replicas": 3}}
        plane.request("PATCH", f"{SETS}/chat/status", status, content_type=MERGE_PATCH)
        yield plane


@pytest.fixture(autouse=True)
def pods(plane: ControlPlane) -> Iterator[None]:
    """Create three running pods, and delete what a test has created."""
    for ordinal in range(FIRST_ORDINAL, FIRST_ORDINAL + 3):
        start_pod(plane, f"chat-{ordinal}")
    yield
    plane.request("DELETE", PODS, {"gracePeriodSeconds": 0})
    plane.request("DELETE", "/api/v1/namespaces/default/configmaps")
    plane.request("DELETE", "/apis/coordination.k8s.io/v1/namespaces/default/leases")


def stateful_set() -> dict[str, Any]:
    labels = {"app": "chat"}
    return {
        "metadata": {"name": "chat"},
        "spec": {
            "replicas": 3,
            "ordinals": {"start": FIRST_ORDINAL},
            "serviceName": "chat",
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"containers": [{"name": "main", "image": "image"}]},
            },
        },
    }


def start_pod(plane: ControlPlane, name: str) -> None:
    """Create a bound pod and mark it Running."""
    spec = {"nodeName": "node", "containers": [{"name": "main", "image": "image"}]}
    plane.create(PODS, {"metadata": {"name": name, "labels": {"app": "chat"}}, "spec": spec})
    report_status(plane, name, phase="Running", podIP=f"10.0.0.{name[-1]}", restarts=0)


def report_status(plane: ControlPlane, name: str, *, restarts: int, **status: str) -> None:
    """Write a pod's status as a kubelet would."""
    container = {
        "name": "main",
        "restartCount": restarts,
        "ready": True,
        "image": "image",
        "imageID": "image",
        "state": {"running": {"startedAt": "2026-11-30T20:00:00Z"}},
    }
    body = {"status": {**status, "containerStatuses": [container]}}
    plane.request("PATCH", f"{PODS}/{name}/status", body, content_type=MERGE_PATCH)


@asynccontextmanager
async def connected(plane: ControlPlane) -> AsyncIterator[KubeConnection]:
    async with await connect(ConnectionOptions(kubeconfig=plane.kubeconfig("chat"))) as connection:
        yield connection


def new_store(connection: KubeConnection, pod: str) -> KubernetesStore:
    clock = MachineClock()
    return KubernetesStore(
        KubeCluster(connection, timing=InformerTiming(clock=clock, rng=SeededRng(1))),
        KubernetesStoreConfig(
            namespace="default", pod=pod, workload="chat", selector="app=chat", port=8080
        ),
        pace=KubernetesStoreTiming(clock=clock, calendar=MachineWallClock(), rng=SeededRng(1)),
    )


@asynccontextmanager
async def three_members(
    plane: ControlPlane,
) -> AsyncIterator[tuple[list[KubernetesStore], list[StoreEvents]]]:
    """Start and register three members."""
    async with AsyncExitStack() as stack:
        connection = await stack.enter_async_context(connected(plane))
        names = [f"chat-{ordinal}" for ordinal in range(FIRST_ORDINAL, FIRST_ORDINAL + 3)]
        stores = [new_store(connection, name) for name in names]
        recorders = [StoreEvents(TIMEOUT_S) for _ in stores]
        tasks = [
            asyncio.create_task(store.follow(recorder))
            for store, recorder in zip(stores, recorders, strict=True)
        ]
        try:
            for name, store in zip(names, stores, strict=True):
                await store.join(await store.own_member(boot=f"{name}/first"))
            yield stores, recorders
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


def test_store_needs_only_the_shipped_permissions(plane: ControlPlane) -> None:
    """Indexes start at 1 regardless of the start ordinal."""
    status = ScalingStatus(current=3, expect=2, start_ms=1, end_ms=2, scaling_ms=3, generation=1)

    async def scenario() -> None:
        async with three_members(plane) as ((a, b, _), (events, *_)):
            joined = await events.wait_for_latest(
                MembersRead,
                lambda read: all(member.boot.endswith("first") for member in read.members),
            )
            lock = await a.acquire("chat-5", ttl_ms=15_000)
            assert lock is not None
            revision = await a.put_status(
                StatusWrite(token=lock.token, revision=ABSENT, status=status)
            )
            await a.renew(lock.token)
            await b.put_record(2, ProtectionRecord(member="chat-6", boot="b", at_ms=1))
            status_read = await events.wait_for_latest(
                StatusRead, lambda read: read.status is not None
            )
            await events.wait_for_latest(RecordsRead, lambda read: set(read.records) == {2})
            a.look_at({LIMIT.folder})
            for text in ("8", "9"):
                await b.put_value(LIMIT, text)
            expected = ValuesRead({LIMIT.folder: {LIMIT.subkey: "9"}})
            await events.wait_for_latest(ValuesRead, expected.__eq__)

            assert [member.index for member in joined.members] == [1, 2, 3]
            assert [member.address for member in joined.members] == [
                "10.0.0.5:8080",
                "10.0.0.6:8080",
                "10.0.0.7:8080",
            ]
            assert status_read == StatusRead(status=status, revision=revision)
            assert await b.acquire("chat-6", ttl_ms=15_000) is None
            assert await b.replicas() == 3
            await b.delete_record(2, "b")
            await a.release(lock.token)
            assert await b.acquire("chat-6", ttl_ms=15_000) is not None
            await a.leave()
            await events.wait_for_latest(MembersRead, lambda read: len(read.members) == 2)

    since = len(audit_lines(plane))
    asyncio.run(scenario())
    requests = list(audited_requests(plane, since))

    assert requests
    assert {permission for permission, _ in requests} <= {
        permission[:2] + permission[3:] for permission in granted_permissions()
    }
    # The server audits a request that a stopping member cancels as a server error.
    assert {code for _, code in requests if code < 500} <= {200, 201, 404}


def test_no_member_may_scale_anything(plane: ControlPlane) -> None:
    """Checks both the server's responses and its audit log."""
    workload = ObjectRef(resource=STATEFUL_SETS, namespace="default", name="chat")

    async def scenario() -> None:
        async with connected(plane) as connection:
            cluster = KubeCluster(
                connection, timing=InformerTiming(clock=MachineClock(), rng=SeededRng(1))
            )
            assert (await cluster.read_scale(workload)).desired == 3
            with pytest.raises(ForbiddenError):
                await cluster.patch(workload, MetadataPatch(labels={"a": "b"}))
            for method, body in (
                ("PATCH", {"spec": {"replicas": 1}}),
                ("PUT", {"metadata": {"name": "chat"}, "spec": {"replicas": 1}}),
            ):
                for path in (SCALE, f"{SETS}/chat"):
                    response = await connection.send(
                        ApiRequest(method=method, path=path, body=body, content_type=MERGE_PATCH)
                    )
                    assert response.status == 403, (method, path)

    since = len(audit_lines(plane))
    asyncio.run(scenario())

    assert plane.request("GET", SCALE)["spec"]["replicas"] == 3
    denied = {permission for permission, code in audited_requests(plane, since) if code == 403}
    assert denied == {
        ("apps", resource, verb)
        for resource in ("statefulsets", "statefulsets/scale")
        for verb in ("patch", "update")
    }


@pytest.mark.real_time
async def test_terminating_pod_stays_a_member_and_is_ready_while_labelled(
    plane: ControlPlane,
) -> None:
    async with three_members(plane) as ((_, _, last), (events, *_)):
        member = await last.own_member(boot="chat-7/first")
        await last.join(as_serving(member))
        await events.wait_for_latest(MembersRead, lambda read: read.members[-1].is_ready)
        path = f"{PODS}/chat-7"
        await asyncio.to_thread(plane.request, "DELETE", path, {"gracePeriodSeconds": 30})
        terminating = await events.wait_for_latest(
            MembersRead, lambda read: read.members[-1].is_stopping
        )
        await last.join(member)
        drained = await events.wait_for_latest(
            MembersRead, lambda read: not read.members[-1].is_ready
        )
        await asyncio.to_thread(plane.request, "DELETE", path, {"gracePeriodSeconds": 0})
        removed = await events.wait_for_latest(MembersRead, lambda read: len(read.members) == 2)

        assert terminating.members[-1].name == "chat-7"
        assert (terminating.members[-1].is_ready, terminating.members[-1].is_alive) == (
            True,
            False,
        )
        assert drained.members[-1].is_stopping
        assert [peer.name for peer in removed.members] == ["chat-5", "chat-6"]


@pytest.mark.real_time
async def test_restarted_container_is_not_ready_until_it_reports_readiness(
    plane: ControlPlane,
) -> None:
    """The killed run's pod labels are ignored, but its record counts."""

    async with three_members(plane) as ((_, second, _), (events, *_)):
        await second.join(as_serving(await second.own_member(boot="chat-6/first")))
        await second.put_record(2, ProtectionRecord(member="chat-6", boot="chat-6/first", at_ms=1))
        await events.wait_for_latest(MembersRead, lambda read: read.members[1].is_ready)
        async with connected(plane) as connection:
            # This member stays silent, like a killed process.
            silent = new_store(connection, "chat-7")
            await silent.join(as_serving(await silent.own_member(boot="chat-7/again")))
            await events.wait_for_latest(MembersRead, lambda read: read.members[2].is_ready)
            await asyncio.to_thread(report_status, plane, "chat-7", restarts=1)
            killed = await events.wait_for_latest(
                MembersRead, lambda read: not read.members[2].is_ready
            )
            await silent.join(await silent.own_member(boot="chat-7/third"))
            restarted = await events.wait_for_latest(
                MembersRead, lambda read: read.members[2].boot == "chat-7/third"
            )

        assert killed.members[2].boot != "chat-7/again"
        assert not restarted.members[2].is_ready
        assert set(events.all(RecordsRead)[-1].records) == {2}

        async def is_label_restored() -> bool:
            pod = await asyncio.to_thread(plane.request, "GET", f"{PODS}/chat-6")
            return bool(pod["metadata"]["labels"].get("hpa_scaling_ready") == "1")

        body = {"metadata": {"labels": {"hpa_scaling_ready": None}}}
        await asyncio.to_thread(
            plane.request, "PATCH", f"{PODS}/chat-6", body, content_type=MERGE_PATCH
        )
        await eventually(is_label_restored, timeout_s=TIMEOUT_S)


def as_serving(member: Member) -> Member:
    """Return the member as Target and Ready."""
    return replace(member, is_target=True, is_ready=True)


def audit_lines(plane: ControlPlane) -> list[str]:
    """Return the audit log of the account, with one line per response."""
    return plane.layout.file("audit.log").read_text(encoding="utf-8").splitlines()


def audited_requests(plane: ControlPlane, since: int) -> Iterator[tuple[tuple[str, str, str], int]]:
    """Yield the permission that each request needed, and its response code."""
    for event in map(json.loads, audit_lines(plane)[since:]):
        ref = event["objectRef"]
        resource = "/".join(filter(None, (ref["resource"], ref.get("subresource"))))
        yield (ref.get("apiGroup", ""), resource, event["verb"]), event["responseStatus"]["code"]
