"""A program written against springtide.replicas 0.1.0.

- No arguments: three members in memory grow, shrink and drain.
- `write URL`: the same in etcd, ended without a drain while member 3 holds state. This made
  stored/etcd.json.
- `read URL`: one member joins what that left.
"""

import asyncio
import os
import sys
import time
from contextlib import AsyncExitStack
from decimal import Decimal

from springtide.edge.store import MemorySite, MemoryStore
from springtide.edge.store.etcd import EtcdAccess, EtcdStore
from springtide.model.replicas.answer import Answered, Sample, Series
from springtide.model.replicas.policy import Aggregation, Operator, Policy
from springtide.model.replicas.rules import Limits, Schedule
from springtide.model.replicas.settings import LabelSettings, PullSettings, ReplicaSettings
from springtide.model.replicas.workload import Workload
from springtide.replicas.migration import Draining, InFlight
from springtide.replicas.ownership import owner_of
from springtide.replicas.registering import page, registry

from springtide.edge.machine import MachineCalendar, MachineClock, SeededRng
from springtide.replicas import Identity, Observers, ReplicaController

mode, url = sys.argv[1:] or ["memory", ""]
clock = MachineClock()
calendar = MachineCalendar()
settings = ReplicaSettings(
    workload=Workload(name="chat", kind="StatefulSet", api_version="apps/v1", environment="prod"),
    is_enabled=True,
    limits=Limits(replicas_min=2, replicas_max=9),
    schedule=Schedule(start_delay_ms=200, period_ms=400, scaling_delay_ms=200),
    pull=PullSettings(interval_ms=300, retry_ms=200, export_interval_ms=1000),
    labels=LabelSettings(init_wait_ms=200),
    custom=(
        Policy(
            name="rooms",
            aggregation=Aggregation(operator=Operator.SUM),
            up_per_replica=100,
            down_per_replica=80,
        ),
    ),
)


class Metrics:
    """Answers with three rows: the value, the number of members and the age."""

    load = 270

    async def answer(self, text):
        rows = (("v", Metrics.load), ("n", 3), ("age", 1))
        series = []
        for row, value in rows:
            sample = Sample(time.time_ns() // 1_000_000, Decimal(value))
            series.append(Series({"hpa_q": row}, (sample,)))
        return Answered(series=tuple(series))


async def until(what, condition):
    end = time.monotonic() + 25
    while not condition():
        assert time.monotonic() < end, f"never: {what}"
        await asyncio.sleep(0.05)


async def member(stack, site, index):
    if mode == "memory":
        store = MemoryStore(site)
    else:
        store = await stack.enter_async_context(
            EtcdStore(EtcdAccess(endpoints=(url,)), settings.workload, rng=SeededRng(index))
        )
    identity = Identity(
        name=f"chat-{index - 1}",
        index=index,
        service="chat",
        address=f"127.0.0.1:{index}",
        labels={"zone": "a"},
    )
    controller = ReplicaController(
        settings,
        identity,
        store=store,
        clock=clock,
        calendar=calendar,
        log=lambda *args, **fields: None,
        metrics=None if mode == "read" else Metrics(),
    )
    stack.push_async_callback(controller.close)
    controller.set_ready_check(lambda: True)
    return controller


async def read(stack):
    first = await member(stack, None, 1)
    values, lost = {}, []
    first.subscribe("member_lost", lambda event: lost.append((event.index, event.record.member)))
    first.create_discovery("matches", lambda discovery: None).on_changed(None, values.__setitem__)
    await first.start()
    await until("the stored status", lambda: first.snapshot().status)
    status = first.snapshot().status
    await until(
        "the stored record keeps the floor",
        lambda: first.snapshot().floor == 3 and (3, "chat-2") in lost,
    )
    await until("the stored value", lambda: values == {"eu/limit": "8"})
    await until(
        "a member of 0.1.0 is seen",
        lambda: any(
            (peer.name, peer.index, peer.address, peer.labels.get("zone"))
            == ("chat-1", 2, "127.0.0.1:2", "a")
            for peer in first.select("chat", "ready")
        ),
    )
    await until(
        "the lock of 0.1.0 is respected",
        lambda: first.snapshot().leader == "chat-1" and not first.is_leader(),
    )
    print(
        status.current,
        status.expect,
        status.generation,
        status.start_ms,
        status.end_ms,
        status.scaling_ms,
    )


async def live(stack):
    site, rooms, told = MemorySite(clock), {"lobby"}, []
    first, _, third = members = [await member(stack, site, index) for index in (1, 2, 3)]
    third.set_stateful_check(Draining(owned=lambda: len(rooms), in_flight=InFlight()).holds_state)
    third.subscribe("target_changed", lambda event: told.append(event.is_target))
    for each in members:
        await each.start()
    await until(
        "three are Ready",
        lambda: len(first.select("chat", "ready")) == 3 and first.snapshot().expected == 3,
    )
    Metrics.load = 401
    await until("five are expected", lambda: first.snapshot().expected == 5)
    Metrics.load = 150
    await until("two are expected", lambda: first.snapshot().expected == 2 and told[-1] is False)
    assert third.is_ready()
    assert not third.is_target()
    assert first.snapshot().floor == 3
    await (
        first.create_discovery("matches", lambda discovery: None)
        .set_value("8", "eu/limit")
        .durable()
    )
    if mode == "write":
        os._exit(0)
    observers = Observers(clock)
    observers.add("rooms", lambda: 7)
    text = page(
        registry(
            settings,
            third.identity,
            snapshot=third.snapshot,
            observers=observers,
            load=None,
            calendar=calendar,
        )
    ).decode()
    shown = {line.split("{")[0]: line.split()[-1] for line in text.splitlines()}
    assert (float(shown["rooms"]), float(shown["hpa_stateful_index"])) == (7, 3)
    rooms.clear()
    await until("the floor falls", lambda: not third.is_ready() and first.snapshot().floor == 2)
    # Applications store data by this function: its answers may never change.
    owners = [owner_of(f"room-{room}", count) for count in (3, 50) for room in range(12)]
    stand_ins = [owner_of(f"é{room}", 4, absent={2}) for room in range(8)]
    print(owners, stand_ins)


async def main():
    async with AsyncExitStack() as stack:
        if mode == "read":
            await read(stack)
        else:
            await live(stack)


asyncio.run(main())
