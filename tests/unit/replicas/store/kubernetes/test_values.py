"""Limits and sharing restrictions of the values ConfigMap."""

import asyncio

import pytest

from springtide.edge.cluster import CONFIG_MAPS, ObjectRef
from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.machine import SeededRng
from springtide.replicas.model.values import VALUE_BYTES_MAX, ValueFolder, ValueKey
from springtide.replicas.store import StoreDeniedError, StoreLimitError
from springtide.replicas.store.kubernetes.values import MAP_BYTES_MAX, ValuesMap, check_owned
from springtide.runtime.virtual_time import LoopClock
from tests.support.fakes.kube_api import DirectTransport, KubeApi
from tests.support.fakes.object_store import ObjectStore

pytestmark = pytest.mark.virtual_time

ROOMS = ValueFolder(name="rooms")
TARGET = ObjectRef(resource=CONFIG_MAPS, namespace="t", name="chat-hpa-values")


def values_map() -> ValuesMap:
    timing = InformerTiming(clock=LoopClock(), rng=SeededRng(1))
    return ValuesMap(KubeCluster(DirectTransport(KubeApi(ObjectStore())), timing=timing), TARGET)


@pytest.mark.exhaustive
async def test_all_values_together_fit_into_one_object() -> None:
    values, text = values_map(), "x" * VALUE_BYTES_MAX
    capacity = MAP_BYTES_MAX // VALUE_BYTES_MAX - 1
    for number in range(capacity):
        await values.put(ValueKey(ValueFolder(name=f"rooms{number % 3}"), str(number)), text)

    with pytest.raises(StoreLimitError, match="chat-hpa-values"):
        await values.put(ValueKey(ROOMS), text)
    await values.put(ValueKey(ValueFolder(name="rooms0"), "0"), "short")
    await values.put(ValueKey(ROOMS), text[:-100])


async def test_concurrent_writes_lose_nothing() -> None:
    values = values_map()
    keys = [ValueKey(ROOMS, str(number)) for number in range(8)]
    revisions = await asyncio.gather(*(values.put(key, "1") for key in keys))

    config = await values.read()
    assert config is not None
    assert len(config.data) == len(set(revisions)) == len(keys)


async def test_unchanged_value_is_not_written_again() -> None:
    values = values_map()
    first = await values.put(ValueKey(ROOMS), "1")

    assert await values.put(ValueKey(ROOMS), "1") == first
    assert await values.put(ValueKey(ROOMS, "none"), "") == first


async def test_folder_shared_between_workloads_is_denied_with_the_remedy() -> None:
    shared = ValueFolder(name="regions", has_target=False)

    with pytest.raises(StoreDeniedError, match=r"regions.*etcd"):
        check_owned(shared)
    with pytest.raises(StoreDeniedError, match=r"regions.*etcd"):
        await values_map().put(ValueKey(shared), "1")
