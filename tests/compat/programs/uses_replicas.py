"""A program written against the manual of springtide.replicas. Arguments: MODE CONFIG.

- `memory`: three members, configured in code, grow, shrink and drain.
- `serve`: one member of `start_member` prints its metrics page and drains.
- `write`: three members in the store of CONFIG end without a drain while member 3 holds state.
  This makes the stored data.
- `read`: one member joins what that left.
- `failing`: one member joins, and prints whether `chat-1` is failing.
"""

import asyncio
import os
import sys
import time
from contextlib import AsyncExitStack
from decimal import Decimal

from springtide.edge.machine import MachineClock, MachineWallClock
from springtide.replicas import (
    Draining,
    Identity,
    InFlight,
    Observers,
    OutdatedVersionError,
    ReplicaController,
    SpringtideError,
    owner_of,
    start_member,
)
from springtide.replicas.member.collector import build_registry, render_metrics
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.policy import Aggregation, AggregationOperator, MetricPolicy
from springtide.replicas.model.query_result import QuerySucceeded, TimedSample, TimeSeries
from springtide.replicas.model.settings import LabelSettings, PullSettings, ReplicaSettings
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store import MemoryBackend, MemoryStore

mode, config = sys.argv[1:]
os.environ["POD_NAMESPACE"] = "game"
assert issubclass(OutdatedVersionError, SpringtideError)


def quiet(event, is_fault=False, **fields):  # noqa: FBT002 (the released signature)
    pass


async def until(what, condition):
    end = time.monotonic() + 50
    while not condition():
        assert time.monotonic() < end, f"never: {what}"
        await asyncio.sleep(0.05)


async def memory(stack):
    clock = MachineClock()
    rooms, told = {"lobby"}, []
    settings = ReplicaSettings(
        workload=WorkloadIdentity(
            name="chat", kind="StatefulSet", api_version="apps/v1", environment="prod"
        ),
        is_enabled=True,
        limits=ReplicaLimits(replicas_min=2, replicas_max=9),
        schedule=RoundSchedule(start_delay_ms=200, period_ms=400, scaling_delay_ms=200),
        pull=PullSettings(interval_ms=300, retry_ms=200, export_interval_ms=1000),
        labels=LabelSettings(init_wait_ms=200),
        custom=(
            MetricPolicy(
                name="rooms",
                aggregation=Aggregation(operator=AggregationOperator.SUM),
                up_per_replica=100,
                down_per_replica=80,
            ),
        ),
    )

    class Metrics:
        load = 270

        async def answer(self, text):
            rows = (("v", Metrics.load), ("n", 3), ("age", 1))
            series = []
            for row, value in rows:
                sample = TimedSample(time.time_ns() // 1_000_000, Decimal(value))
                series.append(TimeSeries({"hpa_q": row}, (sample,)))
            return QuerySucceeded(series=tuple(series))

    backend = MemoryBackend(clock)
    first, _, third = members = [
        ReplicaController(
            settings,
            Identity(
                name=f"chat-{index - 1}", index=index, service="chat", address=f"127.0.0.1:{index}"
            ),
            store=MemoryStore(backend),
            clock=clock,
            calendar=MachineWallClock(),
            log=quiet,
            metrics=Metrics(),
        )
        for index in (1, 2, 3)
    ]
    third.set_stateful_check(Draining(owned=lambda: len(rooms), in_flight=InFlight()).holds_state)
    third.subscribe("target_changed", lambda event: told.append(event.is_target))
    for each in members:
        stack.push_async_callback(each.close)
        each.set_ready_check(lambda: True)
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
    rooms.clear()
    await until("the floor falls", lambda: not third.is_ready() and first.snapshot().floor == 2)
    # Applications store data by this function: its answers may never change.
    owners = [owner_of(f"room-{room}", count) for count in (3, 50) for room in range(12)]
    stand_ins = [owner_of(f"é{room}", 4, absent={2}) for room in range(8)]
    print(owners, stand_ins)
    leader = next(each for each in members if each.is_leader())
    registry = build_registry(
        settings,
        leader.identity,
        snapshot=leader.snapshot,
        observers=Observers(clock),
        load=None,
        calendar=MachineWallClock(),
    )
    print(render_metrics(registry).decode())


def member(stack, number, **given):
    return stack.enter_async_context(
        start_member(
            config, name=f"chat-{number}", address=f"127.0.0.1:{number + 1}", log=quiet, **given
        )
    )


async def serve(stack):
    sessions, events, stop = InFlight(), [], asyncio.Event()
    one = await member(
        stack,
        0,
        ready=lambda: True,
        stateful=lambda: sessions.count > 0,
        metrics={"rooms": lambda: 7},
        listeners={"ready_changed": lambda event: events.append(event.is_ready)},
    )
    assert one.observers
    assert one.exporter
    with sessions, one.tasks.counted():
        await until(
            "it is Ready and has a status",
            lambda: events == [True] and one.controller.snapshot().expected,
        )
        print(render_metrics(one.registry).decode())
        stop.set()
        stopped = asyncio.create_task(one.run_until_stopped(stop))
        await until("it gives up Target", lambda: not one.controller.is_target())
        assert one.controller.is_ready()
        assert not stopped.done()
    assert await stopped is True
    print(render_metrics(one.registry).decode())


async def write(stack):
    members = []
    for number in (1, 0, 2):
        members.append(
            (await member(stack, number, ready=lambda: True, stateful=lambda: True)).controller
        )
        await until("chat-1 leads", members[0].is_leader)
    await until(
        "three are Ready",
        lambda: len(members[0].select("chat", "ready")) == 3 and members[0].snapshot().expected,
    )
    await members[0].overrides.replicas(2, is_forced=True)
    await until(
        "two are expected",
        lambda: members[0].snapshot().expected == 2 and not members[2].is_target(),
    )
    await (
        members[0]
        .create_discovery("matches", lambda discovery: None)
        .set_value("8", "eu/limit")
        .durable()
    )
    await asyncio.sleep(2)
    os._exit(0)


async def read(stack):
    values, lost = {}, []
    first = (
        await member(
            stack,
            0,
            ready=lambda: True,
            listeners={
                "member_lost": lambda event: lost.append((event.index, event.record.member))
            },
        )
    ).controller
    first.create_discovery("matches", lambda discovery: None).on_changed(None, values.__setitem__)
    await until("the stored status", lambda: first.snapshot().status)
    status = first.snapshot().status
    await until(
        "the stored record keeps the floor",
        lambda: first.snapshot().floor == 3 and (3, "chat-2") in lost,
    )
    await until("the stored value", lambda: values == {"eu/limit": "8"})
    await until(
        "a member of the release is seen",
        lambda: any(
            (each.name, each.index, each.is_target) == ("chat-1", 2, True) and each.address
            for each in first.select("chat", "ready")
        ),
    )
    await until(
        "its lock is respected",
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


async def failing(stack):
    controller = (await member(stack, 0, ready=lambda: True)).controller

    def peers():
        return [each for each in controller.select("chat", "all") if each.name == "chat-1"]

    await until("a member of the release is seen", peers)
    print(peers()[0].is_failing)


async def main():
    modes = {"memory": memory, "serve": serve, "write": write, "read": read, "failing": failing}
    async with AsyncExitStack() as stack:
        await modes[mode](stack)


asyncio.run(main())
