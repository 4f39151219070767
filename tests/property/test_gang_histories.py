"""No gang waits in vain, through drains, updates, long grace periods and changes of leader."""

import json
import random
from math import ceil

import msgspec
import pytest
from msgspec.structs import replace

from springtide.apps.gang_scheduler.conditions import pod_condition
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.model.gang_config import GangConfig
from springtide.policies.gang.registry import build_scheduler
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.state.gang_policies.stored_records import restore_entries, stored_entries
from springtide.wire.documents import decode
from springtide.wire.gang_records import CacheEntry, encode_cache
from springtide.wire.k8s import update_bounds
from springtide.wire.source import InputSource
from tests.support.reference.gang_history import History
from tests.support.reference.gang_history_dra import FORMS, DraView
from tests.support.reference.gang_laws import Laws
from tests.support.sampling import exhaustive

DEFAULTS = GangConfig()
HOLD = GangConfig(return_hold_s=24 * 3600)
HOLD_WITHOUT_WAITING = GangConfig(return_hold_s=24 * 3600, return_tolerance_percent=100)
CONFIGS = (DEFAULTS, HOLD, DEFAULTS, HOLD_WITHOUT_WAITING)
STEP_S_MAX = 60


class Run:
    """With a `form`, the devices come from DRA, and claims outlast their pods by `lag_s`."""

    def __init__(self, seed, form="", lag_s=0, *, is_busy_updating=False):
        self.history = History(seed, is_busy_updating=is_busy_updating)
        self._dra = DraView(self.history, form, lag_s) if form else None
        self._view = self._dra or self.history
        self.config = CONFIGS[seed % len(CONFIGS)]
        self.laws = Laws(self.history, waits_for_home=self.config is HOLD)
        self.scheduler = build_scheduler(Purpose.LIVE)
        self._restart_s = random.Random(seed).randrange(self.history.now_s, self.history.end_s)
        self._objects = self._snapshot = None
        self._result = CycleResult()

    def play(self):
        """Return the broken laws. Cycles get rarer while nothing changes."""
        history, step_s = self.history, 1
        now_s = history.now_s
        while now_s < history.end_s:
            history.advance(now_s)
            has_changed = self._read(self._view.objects())
            if now_s >= self._restart_s:
                self._restart()
            result = self._result = self._cycle()
            is_busy = has_changed or result.assignments or result.evictions
            step_s = 2 if is_busy else min(8 * step_s, STEP_S_MAX)
            next_s = min(now_s + step_s, history.next_s, self._view.next_s, result.due_s)
            now_s = max(ceil(next_s), now_s + 1)
        return self.laws.broken

    def _read(self, objects):
        if objects == self._objects:
            return False
        dump = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        decoded = decode([InputSource("cluster.json", dump.encode())], with_preferences=True)
        state = build_cluster_state(decoded, with_preferences=True)
        gang_input = build_gang_input(decoded, state, config=self.config)
        self._objects, self._snapshot = objects, (gang_input, state.tables, state.classifier)
        return True

    def _cycle(self):
        self._forget_ended()
        result = self.scheduler.run_cycle(*self._snapshot, now_s=self.history.now_s)
        published = (entry.eviction for entry in stored_entries(self.scheduler.history, {}))
        for item in result.assignments if self._dra else ():
            (claim,) = item.holding.device_claims
            devices = [device.device for device in claim.allocation.devices]
            self._dra.allocate(item.task.pod.name, item.node, devices)
        self.laws.check(
            {item.task.pod.name: item.node for item in result.assignments},
            [item.task.pod.name for item in result.evictions],
            {item.job.partition("/")[2]: item.held for item in published if item and item.held},
        )
        return result

    def _forget_ended(self):
        """The server reads the owners of evicted jobs that have no pods."""
        wanted = {f"default/{job.name}" for job in self.history.jobs if not job.is_suspended}
        for owner, record in self.scheduler.history.cache.records.items():
            if record.preemption and record.wanted.job not in wanted:
                self.scheduler.history.evicted.release(owner)

    def _restart(self):
        self._restart_s = self.history.end_s
        stored = encode_cache(stored_entries(self.scheduler.history, {}))
        self.scheduler = build_scheduler(Purpose.LIVE)
        restore_entries(self.scheduler.history, msgspec.json.decode(stored, type=list[CacheEntry]))
        self.history.note("the scheduler restarts")
        self._read_nominations()

    def _read_nominations(self):
        """A first cycle sees what the previous leader has written on the pods."""
        objects, nominations = self._view.objects(), self._result.nominations
        jobs = {task.pod.uid: job.key for job in self._snapshot[0].jobs for task in job.pending}
        for obj in objects:
            if waiting := self._result.waiting.get(jobs.get(obj["metadata"].get("uid"))):
                obj["status"]["conditions"] = [pod_condition(waiting)]
        self._read(objects)
        gang_input, *tables = self._snapshot
        self._objects, self._snapshot = (
            None,
            (replace(gang_input, nominations=nominations), *tables),
        )


@pytest.mark.parametrize("seed", [*range(4), *map(exhaustive, range(4, 200))])
def test_a_history_keeps_the_laws(seed):
    broken = Run(seed).play()

    assert not broken, next(iter(broken.values()))


@pytest.mark.parametrize("seed", [*range(3), *map(exhaustive, range(3, 100))])
def test_a_history_with_many_updates_keeps_the_laws(seed):
    broken = Run(seed, is_busy_updating=True).play()

    assert not broken, next(iter(broken.values()))


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("change", "law"),
    [
        ({"replicas": 100}, "an update evicts a gang that it does not need"),
        ({"max_unavailable": 1}, "an update does not end"),
    ],
)
def test_wrong_bounds_of_an_update_break_its_laws(monkeypatch, change, law):
    read = update_bounds.update_bounds
    monkeypatch.setattr(
        update_bounds,
        "update_bounds",
        lambda *args, **kwargs: replace(read(*args, **kwargs), **change),
    )

    assert any(law in Run(seed, is_busy_updating=True).play() for seed in range(20))


@pytest.mark.parametrize("seed", [4, *map(exhaustive, range(5, 24))])
def test_a_history_with_dra_has_the_binds_and_evictions_of_a_device_plugin(seed):
    plugin = Run(seed)
    plugin.play()

    for form in FORMS:
        dra = Run(seed, form)
        assert not dra.play(), form
        assert dra.history.log == plugin.history.log, form


@pytest.mark.parametrize("form", FORMS[:2])
@pytest.mark.parametrize("seed", [1, *map(exhaustive, range(40, 52))])
def test_a_history_keeps_the_laws_while_claims_outlast_their_pods(seed, form):
    broken = Run(seed, form, lag_s=8).play()

    assert not broken, next(iter(broken.values()))


@pytest.mark.exhaustive
def test_a_hold_that_nobody_asked_for_breaks_the_first_law():
    def broken_laws(seed):
        run = Run(seed)
        run.config = HOLD
        return run.play()

    assert any("a gang that fits waits" in broken_laws(seed) for seed in range(0, 200, 2))
