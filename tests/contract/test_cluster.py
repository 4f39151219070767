"""The `Cluster` contract, in memory, over HTTP and on a real kube-apiserver if available."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Protocol, TypeAlias

import msgspec
import pytest

from springtide.base.quantity import parse
from springtide.base.taints import Taint
from springtide.edge.cluster import (
    CONFIG_MAP,
    CONFIG_MAPS,
    EVENTS,
    LEASE,
    NODES,
    PODS,
    STATEFUL_SETS,
    Added,
    AlreadyExistsError,
    Cluster,
    ConflictError,
    Deleted,
    EvictionBlockedError,
    InformerEvent,
    InvalidObjectError,
    MetadataPatch,
    NotFoundError,
    ObjectRef,
    Skipped,
    Synced,
    TypedResource,
    Updated,
    WatchScope,
    node_ref,
    pod_ref,
    raw,
)
from springtide.edge.kube import ConnectionOptions, InformerTiming, KubeCluster, connect
from springtide.edge.machine import MachineClock, SeededRng
from springtide.model.config_map import ConfigMap
from springtide.model.event import KubeEvent, ObjectReference
from springtide.model.lease import Lease
from springtide.model.node import Node
from springtide.model.scale import WorkloadScale
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import DecodeCache, decode_node
from springtide.wire.k8s.scales import decode_ordinals_start
from tests.e2e.support.controlplane import MISSING, ControlPlane, assets, control_plane
from tests.support.fakes.kube_api import KubeApi, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import Object, ObjectStore

PROGRAMS = assets()
NAMESPACE = "t"
WHEN = "2026-11-30T20:00:00.000000Z"
LATER = "2026-11-30T20:00:02.000000Z"


class Labels(msgspec.Struct, frozen=True):
    """What these tests read of an object."""

    name: str
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}


class _Read(msgspec.Struct, frozen=True):
    metadata: Labels


def labels_of(data: msgspec.Raw) -> Labels:
    read = msgspec.json.decode(data, type=_Read).metadata
    if "unreadable" in read.labels:
        raise MalformedObjectError("metadata.labels", "it says that it cannot be read.")
    return read


POD_LABELS: TypedResource[Labels] = TypedResource(PODS, labels_of)
POD_RAW: TypedResource[bytes] = TypedResource(PODS, raw)


class Backend(Protocol):
    """A cluster and a second client that creates and protects objects."""

    @property
    def cluster(self) -> Cluster: ...

    async def create(self, manifest: Object) -> None: ...

    async def protect(self, name: str) -> None: ...


class FakeBackend(msgspec.Struct):
    """A backend over an in-memory object store."""

    cluster: Any
    store: ObjectStore

    async def create(self, manifest: Object) -> None:
        group, kind = manifest["apiVersion"].rpartition("/")[0], manifest["kind"].lower() + "s"
        self.store.create((group, kind), "" if kind == "nodes" else NAMESPACE, manifest)

    async def protect(self, name: str) -> None:
        self.store.protected.add(name)


class RealBackend(msgspec.Struct):
    """A backend on a real API server."""

    cluster: Any
    plane: ControlPlane

    async def create(self, manifest: Object) -> None:
        kind, version = manifest["kind"].lower() + "s", manifest["apiVersion"]
        path = kind if kind == "nodes" else f"namespaces/{NAMESPACE}/{kind}"
        root = f"/apis/{version}" if "/" in version else f"/api/{version}"
        await asyncio.to_thread(self.plane.create, f"{root}/{path}", manifest)

    async def protect(self, name: str) -> None:
        budget = {
            "apiVersion": "policy/v1",
            "kind": "PodDisruptionBudget",
            "metadata": {"name": name},
            "spec": {"minAvailable": 1, "selector": {"matchLabels": {"name": name}}},
        }
        path = f"/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets"
        await asyncio.to_thread(self.plane.create, path, budget)


OpenBackend: TypeAlias = Callable[[], Any]


def informer_timing() -> InformerTiming:
    return InformerTiming(clock=MachineClock(), rng=SeededRng(1), pause=asyncio.sleep)


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane | None]:
    """The real API server, if there is one."""
    if PROGRAMS is None:
        yield None
        return
    with control_plane(PROGRAMS, tmp_path_factory.mktemp("control-plane")) as plane:
        plane.create("/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
        yield plane


@pytest.fixture(params=["memory", "http", pytest.param("real", marks=pytest.mark.e2e)])
def open_backend(request: pytest.FixtureRequest, tmp_path: Path) -> OpenBackend:
    """Return a context manager that opens each implementation."""
    plane = request.getfixturevalue("plane") if request.param == "real" else None
    if request.param == "real" and plane is None:
        pytest.skip(MISSING)

    @asynccontextmanager
    async def in_memory() -> AsyncIterator[Backend]:
        store = ObjectStore()
        yield FakeBackend(MemoryCluster(store), store)

    @asynccontextmanager
    async def over_http() -> AsyncIterator[Backend]:
        store = ObjectStore()
        async with serve_api(KubeApi(store, page_size=2)) as url:
            options = ConnectionOptions(kubeconfig=kubeconfig(tmp_path / "config", url))
            async with await connect(options) as connection:
                yield FakeBackend(KubeCluster(connection, timing=informer_timing()), store)

    @asynccontextmanager
    async def real() -> AsyncIterator[Backend]:
        assert plane is not None
        options = ConnectionOptions(kubeconfig=plane.kubeconfig("admin"))
        async with await connect(options) as connection:
            yield RealBackend(KubeCluster(connection, timing=informer_timing()), plane)

    backends: dict[str, OpenBackend] = {"memory": in_memory, "http": over_http, "real": real}
    return backends[request.param]


def run_scenario(open_backend: OpenBackend, scenario: Callable[[Backend], Awaitable[None]]) -> None:
    """Open a backend and run a scenario on it."""

    async def main() -> None:
        async with open_backend() as backend:
            await scenario(backend)

    asyncio.run(main())


def a_pod(name: str, **metadata: Any) -> Object:
    labels = {"name": name, **metadata.pop("labels", {})}
    container = {"name": "main", "image": "image"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": labels, **metadata},
        "spec": {"containers": [container]},
    }


def a_node(name: str) -> Object:
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}}


class PodInformer:
    """An informer for pod labels."""

    def __init__(self) -> None:
        self._changes: asyncio.Queue[InformerEvent[Labels]] = asyncio.Queue(1)

    async def __call__(self, change: InformerEvent[Labels]) -> None:
        await self._changes.put(change)

    async def until_synced(self) -> list[InformerEvent[Labels]]:
        """Return the events up to the end of the initial list."""
        events: list[InformerEvent[Labels]] = []
        while not isinstance(change := await self._changes.get(), Synced):
            events.append(change)
        return events

    async def next(self) -> InformerEvent[Labels]:
        """Return the next event other than `Synced`."""
        while isinstance(change := await self._changes.get(), Synced):
            pass
        return change


@asynccontextmanager
async def running_informer(backend: Backend, scope: WatchScope) -> AsyncIterator[PodInformer]:
    """Run a pod informer."""
    informer = PodInformer()
    task = asyncio.create_task(backend.cluster.follow(POD_LABELS, informer, scope=scope))
    try:
        yield informer
    finally:
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled()


def test_informer_lists_existing_objects_then_delivers_changes(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        scope = WatchScope(namespace=NAMESPACE, labels="play=follow")
        marked = {"play": "follow"}
        for name in ("f-1", "f-2", "f-3"):
            await backend.create(a_pod(name, labels=marked))
        await backend.create(a_pod("f-other"))

        async with running_informer(backend, scope) as informer:
            listed = await informer.until_synced()
            await backend.create(a_pod("f-4", labels=marked))
            added = await informer.next()
            version = await backend.cluster.patch(
                pod_ref(NAMESPACE, "f-4"), MetadataPatch(annotations={"a": "1"})
            )
            updated = await informer.next()
            await backend.cluster.patch(
                pod_ref(NAMESPACE, "f-3"), MetadataPatch(labels={"play": None})
            )
            unmarked = await informer.next()
            await backend.cluster.delete(pod_ref(NAMESPACE, "f-1"), grace_s=0)
            # A real server first marks what is to be deleted.
            while not isinstance(deleted := await informer.next(), Deleted):
                assert isinstance(deleted, Updated)

        assert [type(event) for event in listed] == [Added] * 3
        assert [event.key for event in listed if isinstance(event, Added)] == [
            "t/f-1",
            "t/f-2",
            "t/f-3",
        ]
        assert isinstance(added, Added)
        assert added.record.name == "f-4"
        assert isinstance(updated, Updated)
        assert (updated.uid, updated.version) == (added.uid, version)
        assert updated.record.annotations == {"a": "1"}
        assert isinstance(unmarked, Deleted)
        assert unmarked.key == "t/f-3"
        assert deleted.key == "t/f-1"

    run_scenario(open_backend, scenario)


def test_informer_reports_an_undecodable_object_and_continues(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        scope = WatchScope(namespace=NAMESPACE, labels="play=skip")
        marked = {"play": "skip"}
        await backend.create(a_pod("s-1", labels={**marked, "unreadable": "yes"}))
        await backend.create(a_pod("s-2", labels=marked))

        async with running_informer(backend, scope) as informer:
            listed = await informer.until_synced()
            await backend.cluster.patch(
                pod_ref(NAMESPACE, "s-1"), MetadataPatch(labels={"unreadable": None})
            )
            readable = await informer.next()

        assert [type(event) for event in listed] == [Skipped, Added]
        assert isinstance(listed[0], Skipped)
        assert listed[0].key == "t/s-1"
        assert "cannot be read" in listed[0].why
        assert isinstance(readable, Added)
        assert readable.record.name == "s-1"

    run_scenario(open_backend, scenario)


def test_read_returns_the_object_or_raises_not_found(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        await backend.create(a_pod("r-1"))

        pod = await backend.cluster.read(POD_LABELS, "r-1", namespace=NAMESPACE)
        data = await backend.cluster.read(POD_RAW, "r-1", namespace=NAMESPACE)

        assert pod.labels == {"name": "r-1"}
        assert msgspec.json.decode(data)["spec"]["containers"][0]["image"] == "image"
        with pytest.raises(NotFoundError, match="r-0"):
            await backend.cluster.read(POD_LABELS, "r-0", namespace=NAMESPACE)

    run_scenario(open_backend, scenario)


def test_patch_sets_and_removes_keys_and_keeps_the_others(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        await backend.create(a_pod("p-1", annotations={"gone": "1", "kept": "1"}))
        target = pod_ref(NAMESPACE, "p-1")

        await backend.cluster.patch(
            target, MetadataPatch(annotations={"gone": None, "new": "ü,:;"}, labels={"l": "1"})
        )

        pod = await backend.cluster.read(POD_LABELS, "p-1", namespace=NAMESPACE)
        assert pod.annotations == {"kept": "1", "new": "ü,:;"}
        assert pod.labels == {"name": "p-1", "l": "1"}

    run_scenario(open_backend, scenario)


def test_patch_with_stale_version_or_wrong_uid_conflicts(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        await backend.create(a_node("n-1"))
        change = MetadataPatch(annotations={"lock": "1"})
        version = await backend.cluster.patch(node_ref("n-1"), change)
        await backend.cluster.patch(
            node_ref("n-1", version=version), MetadataPatch(labels={"l": "1"})
        )

        with pytest.raises(ConflictError, match="n-1"):
            await backend.cluster.patch(node_ref("n-1", version=version), change)
        with pytest.raises(ConflictError, match="n-1"):
            await backend.cluster.patch(node_ref("n-1", uid="another"), change)
        with pytest.raises(NotFoundError, match="n-0"):
            await backend.cluster.patch(node_ref("n-0"), change)

    run_scenario(open_backend, scenario)


def test_a_pod_is_bound_once(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        await backend.create(a_pod("b-1"))
        target = pod_ref(NAMESPACE, "b-1")
        with pytest.raises(ConflictError, match="b-1"):
            await backend.cluster.bind(pod_ref(NAMESPACE, "b-1", uid="another"), "n-1")

        await backend.cluster.bind(target, "n-1")

        bound = await backend.cluster.read(POD_RAW, "b-1", namespace=NAMESPACE)
        assert msgspec.json.decode(bound)["spec"]["nodeName"] == "n-1"
        with pytest.raises(ConflictError, match="b-1"):
            await backend.cluster.bind(target, "n-2")
        with pytest.raises(NotFoundError, match="b-0"):
            await backend.cluster.bind(pod_ref(NAMESPACE, "b-0"), "n-1")

    run_scenario(open_backend, scenario)


def test_eviction_respects_disruption_budgets(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        await backend.create(a_pod("e-1"))
        await backend.create(a_pod("e-2"))
        # A pod that has not started counts for no budget.
        await backend.cluster.bind(pod_ref(NAMESPACE, "e-2"), "n-1")
        await backend.cluster.patch_status(pod_ref(NAMESPACE, "e-2"), {"phase": "Running"})
        await backend.protect("e-2")

        await backend.cluster.evict(pod_ref(NAMESPACE, "e-1"), is_dry_run=True)
        with pytest.raises(EvictionBlockedError, match="e-2"):
            await backend.cluster.evict(pod_ref(NAMESPACE, "e-2"), is_dry_run=True)
        await backend.cluster.evict(pod_ref(NAMESPACE, "e-1"))

        with pytest.raises(NotFoundError):
            await backend.cluster.read(POD_LABELS, "e-1", namespace=NAMESPACE)
        with pytest.raises(EvictionBlockedError, match="e-2"):
            await backend.cluster.evict(pod_ref(NAMESPACE, "e-2"))
        with pytest.raises(NotFoundError, match="e-0"):
            await backend.cluster.evict(pod_ref(NAMESPACE, "e-0"))

    run_scenario(open_backend, scenario)


def test_delete_checks_the_uid_precondition(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        await backend.create(a_pod("d-1"))

        with pytest.raises(ConflictError, match="d-1"):
            await backend.cluster.delete(pod_ref(NAMESPACE, "d-1", uid="another"))
        await backend.cluster.delete(pod_ref(NAMESPACE, "d-1"), grace_s=0)
        with pytest.raises(NotFoundError, match="d-1"):
            await backend.cluster.delete(pod_ref(NAMESPACE, "d-1"))

    run_scenario(open_backend, scenario)


def test_taint_and_untaint_keep_other_taints(open_backend: OpenBackend) -> None:
    foreign = Taint(key="theirs", value="yes", effect="NoExecute")
    before = Taint(key="ours", value="before", effect="NoSchedule")
    after = Taint(key="ours", value="after", effect="NoSchedule")

    async def scenario(backend: Backend) -> None:
        await backend.cluster.create_node(Node(name="t-1", taints=(foreign,)))
        target = node_ref("t-1")

        await backend.cluster.taint(target, before)
        first = await taints(backend, "t-1")
        await backend.cluster.taint(target, after)
        second = await taints(backend, "t-1")
        await backend.cluster.untaint(target, before)
        third = await taints(backend, "t-1")
        await backend.cluster.untaint(target, after)
        last = await taints(backend, "t-1")

        assert first == {foreign, before}
        assert second == third == {foreign, after}
        assert last == {foreign}
        await backend.cluster.untaint(target, foreign)
        assert await taints(backend, "t-1") == set()

    run_scenario(open_backend, scenario)


def test_taint_with_stale_version_or_wrong_uid_conflicts(open_backend: OpenBackend) -> None:
    taint = Taint(key="ours", effect="NoSchedule")

    async def scenario(backend: Backend) -> None:
        created = await backend.cluster.create_node(Node(name="t-2"))
        await backend.cluster.patch(node_ref("t-2"), MetadataPatch(labels={"l": "1"}))

        with pytest.raises(ConflictError, match="t-2"):
            await backend.cluster.taint(created, taint)
        with pytest.raises(ConflictError, match="t-2"):
            await backend.cluster.taint(node_ref("t-2", uid="another"), taint)
        with pytest.raises(NotFoundError, match="t-0"):
            await backend.cluster.taint(node_ref("t-0"), taint)
        assert await taints(backend, "t-2") == set()
        await backend.cluster.taint(node_ref("t-2", uid=created.uid), taint)
        assert await taints(backend, "t-2") == {taint}

    run_scenario(open_backend, scenario)


async def taints(backend: Backend, name: str) -> set[Taint]:
    """Return the taints of a node, except those that the API server adds to new nodes."""
    node = msgspec.json.decode(await backend.cluster.read(TypedResource(NODES, raw), name))
    listed = msgspec.convert(node.get("spec", {}).get("taints") or [], tuple[Taint, ...])
    return {taint for taint in listed if not taint.key.startswith("node.kubernetes.io/")}


def test_status_patch_merges_and_keeps_other_fields(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        created = await backend.cluster.create_node(Node(name="s-1", labels={"kept": "yes"}))

        await backend.cluster.patch_status(created, {"capacity": {"example.com/card": "2"}})
        version = await backend.cluster.patch_status(node_ref("s-1"), {"capacity": {"cpu": "8"}})

        node = msgspec.json.decode(await backend.cluster.read(TypedResource(NODES, raw), "s-1"))
        assert node["status"]["capacity"] == {"example.com/card": "2", "cpu": "8"}
        assert node["metadata"]["labels"]["kept"] == "yes"
        assert node["metadata"]["resourceVersion"] == version
        with pytest.raises(ConflictError, match="s-1"):
            await backend.cluster.patch_status(created, {"capacity": {"cpu": "9"}})
        with pytest.raises(NotFoundError, match="s-0"):
            await backend.cluster.patch_status(node_ref("s-0"), {})

    run_scenario(open_backend, scenario)


def test_create_node_stores_all_fields_and_rejects_duplicates(open_backend: OpenBackend) -> None:
    node = Node(
        name="c-1",
        labels={"pool": "a"},
        annotations={"note": "ü"},
        taints=(Taint(key="ours", effect="NoSchedule"),),
        is_unschedulable=True,
        provider_id="cloud://c-1",
        capacity=(("cpu", parse("8")), ("example.com/card", parse("2"))),
        allocatable=(("cpu", parse("7500m")),),
        conditions={"Ready": "True"},
    )

    async def scenario(backend: Backend) -> None:
        created = await backend.cluster.create_node(node)

        stored = decode_node(
            await backend.cluster.read(TypedResource(NODES, raw), "c-1"), DecodeCache()
        )
        for field in ("labels", "annotations", "capacity", "allocatable", "provider_id"):
            assert getattr(stored, field) == getattr(node, field)
        assert (stored.uid, stored.is_unschedulable) == (created.uid, True)
        assert stored.conditions == node.conditions
        assert node.taints[0] in stored.taints
        with pytest.raises(AlreadyExistsError, match="c-1"):
            await backend.cluster.create_node(node)

        await backend.cluster.delete(node_ref("c-1", uid=created.uid))
        with pytest.raises(NotFoundError, match="c-1"):
            await backend.cluster.read(TypedResource(NODES, raw), "c-1")
        recreated = await backend.cluster.create_node(node)
        assert recreated.uid != created.uid
        with pytest.raises(ConflictError, match="c-1"):
            await backend.cluster.delete(node_ref("c-1", uid=created.uid))

    run_scenario(open_backend, scenario)


def test_create_node_rejects_an_invalid_name(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        with pytest.raises(InvalidObjectError, match="No_Name"):
            await backend.cluster.create_node(Node(name="No_Name"))

    run_scenario(open_backend, scenario)


def test_event_is_created_once_and_its_count_updated(open_backend: OpenBackend) -> None:
    original = KubeEvent(
        name="pod.1",
        namespace=NAMESPACE,
        regarding=ObjectReference(kind="Pod", namespace=NAMESPACE, name="pod", uid="u"),
        reason="FilteringFailed",
        message="1 of 1 nodes lack memory.",
        component="springtide",
        first_timestamp="2026-11-30T20:00:00Z",
        last_timestamp="2026-11-30T20:00:00Z",
        is_warning=True,
    )
    repeated = msgspec.structs.replace(original, count=2, last_timestamp="2026-11-30T20:01:00Z")

    async def scenario(backend: Backend) -> None:
        await backend.cluster.record(original)
        with pytest.raises(AlreadyExistsError, match=r"pod\.1"):
            await backend.cluster.record(original)
        await backend.cluster.recount(repeated)

        data = await backend.cluster.read(TypedResource(EVENTS, raw), "pod.1", namespace=NAMESPACE)
        event = msgspec.json.decode(data)
        assert (event["count"], event["type"], event["reason"]) == (2, "Warning", "FilteringFailed")
        assert event["involvedObject"]["name"] == "pod"
        assert event["lastTimestamp"] == "2026-11-30T20:01:00Z"

    run_scenario(open_backend, scenario)


def test_lease_update_requires_the_latest_version(open_backend: OpenBackend) -> None:
    lease = Lease(
        namespace=NAMESPACE, name="office", holder="a", duration_s=15, acquired=WHEN, renewed=WHEN
    )

    async def scenario(backend: Backend) -> None:
        with pytest.raises(NotFoundError, match="office"):
            await backend.cluster.read_lease(NAMESPACE, "office")
        first = await backend.cluster.create_lease(lease)
        with pytest.raises(AlreadyExistsError, match="office"):
            await backend.cluster.create_lease(lease)
        second = await backend.cluster.replace_lease(msgspec.structs.replace(first, renewed=LATER))
        with pytest.raises(ConflictError, match="office"):
            await backend.cluster.replace_lease(msgspec.structs.replace(first, holder="b"))

        stored = await backend.cluster.read_lease(NAMESPACE, "office")
        assert stored == second
        assert stored == msgspec.structs.replace(lease, renewed=LATER, version=second.version)
        released = msgspec.structs.replace(stored, holder="", duration_s=1)
        assert (await backend.cluster.replace_lease(released)).holder == ""

    run_scenario(open_backend, scenario)


def test_lease_watch_delivers_a_new_lease(open_backend: OpenBackend) -> None:
    lease = Lease(namespace=NAMESPACE, name="followed", holder="a", duration_s=15, renewed=WHEN)
    events: asyncio.Queue[InformerEvent[Lease]] = asyncio.Queue(1)

    async def scenario(backend: Backend) -> None:
        scope = WatchScope(namespace=NAMESPACE, fields="metadata.name=followed")
        task = asyncio.create_task(backend.cluster.follow(LEASE, events.put, scope=scope))
        assert isinstance(await events.get(), Synced)

        first = await backend.cluster.create_lease(lease)
        added = await events.get()

        assert isinstance(added, Added)
        assert added.record == first
        task.cancel()
        await asyncio.wait([task])

    run_scenario(open_backend, scenario)


def test_config_map_patch_requires_the_latest_version(open_backend: OpenBackend) -> None:
    config = ConfigMap(namespace=NAMESPACE, name="texts", data={"a": "1", "b": "2"})
    target = ObjectRef(resource=CONFIG_MAPS, namespace=NAMESPACE, name="texts")

    async def scenario(backend: Backend) -> None:
        with pytest.raises(NotFoundError, match="texts"):
            await backend.cluster.patch_data(target, {"a": "3"})
        created = await backend.cluster.create_config_map(config)
        with pytest.raises(AlreadyExistsError, match="texts"):
            await backend.cluster.create_config_map(config)
        versioned = msgspec.structs.replace(target, version=created.version)
        changed = await backend.cluster.patch_data(versioned, {"a": None, "c": "ü\n"})
        with pytest.raises(ConflictError, match="texts"):
            await backend.cluster.patch_data(versioned, {"a": "4"})
        with pytest.raises(ConflictError, match="texts"):
            await backend.cluster.patch_data(
                msgspec.structs.replace(target, uid="another"), {"a": "4"}
            )

        assert created.data == config.data
        assert changed.data == {"b": "2", "c": "ü\n"}
        assert (changed.uid, changed.version == created.version) == (created.uid, False)
        stored = await backend.cluster.read(CONFIG_MAP, "texts", namespace=NAMESPACE)
        assert stored == changed

    run_scenario(open_backend, scenario)


def test_read_scale_returns_desired_and_current_replicas(open_backend: OpenBackend) -> None:
    labels = {"app": "chat"}
    template = {"metadata": {"labels": labels}, "spec": a_pod("any")["spec"]}
    manifest = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "chat"},
        "spec": {
            "replicas": 4,
            "ordinals": {"start": 5},
            "serviceName": "chat",
            "selector": {"matchLabels": labels},
            "template": template,
        },
    }
    target = ObjectRef(resource=STATEFUL_SETS, namespace=NAMESPACE, name="chat")
    starts = TypedResource(STATEFUL_SETS, decode_ordinals_start)

    async def scenario(backend: Backend) -> None:
        with pytest.raises(NotFoundError, match="chat"):
            await backend.cluster.read_scale(target)
        await backend.create(manifest)
        await backend.cluster.patch_status(target, {"replicas": 3})

        assert await backend.cluster.read_scale(target) == WorkloadScale(desired=4, current=3)
        assert await backend.cluster.read(starts, "chat", namespace=NAMESPACE) == 5

    run_scenario(open_backend, scenario)


def test_objects_of_different_kinds_may_share_a_name(open_backend: OpenBackend) -> None:
    async def scenario(backend: Backend) -> None:
        await backend.create(a_node("k-1"))
        await backend.create(a_pod("k-1"))

        await backend.cluster.patch(node_ref("k-1"), MetadataPatch(labels={"of": "node"}))

        node = await backend.cluster.read(TypedResource(NODES, labels_of), "k-1")
        pod = await backend.cluster.read(POD_LABELS, "k-1", namespace=NAMESPACE)
        assert (node.labels.get("of"), pod.labels.get("of")) == ("node", None)

    run_scenario(open_backend, scenario)
