"""Machines that take minutes to join the cluster, and more to register their card."""

import json

from tests.support.fakes.cloud import timestamp
from tests.support.harness.autoscaler import EPOCH_S, NODE_KIND
from tests.support.harness.mixed.filters import HOSTNAME
from tests.support.harness.mixed.pools import PODS_PER_CARD
from tests.support.harness.mixed.records import Machine

JOIN_S, REGISTER_S = (60, 100), (90, 150)


class SlowCloud:
    """`machines` has those that exist now, by name, and `bought` all that ever did."""

    def __init__(self, store, rng, numbers):
        self.machines, self.bought = {}, []
        self._store, self._rng, self._numbers = store, rng, numbers

    def buy(self, now_s, pool):
        joins_s = now_s + self._rng.randint(*JOIN_S)
        registers_s = joins_s + self._rng.randint(*REGISTER_S)
        machine = Machine(f"{pool.name}-{next(self._numbers)}", pool, now_s, joins_s, registers_s)
        self.machines[machine.name] = machine
        self.bought.append(machine)

    def remove(self, now_s, name):
        self.machines.pop(name).removed_s = now_s
        self._store.delete(NODE_KIND, "", name, {})

    def boot(self, now_s):
        for machine in self.machines.values():
            if not machine.has_joined and now_s >= machine.joins_s:
                machine.has_joined = True
                self._store.create(NODE_KIND, "", new_node(machine.name, machine.pool, now_s))
            if not machine.has_card and now_s >= machine.registers_s:
                machine.has_card = True
                self._store.merge(NODE_KIND, "", machine.name, _registration(machine))


def new_node(name, pool, now_s=0):
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": pool.labels | {HOSTNAME: name},
            "annotations": {},
            "creationTimestamp": timestamp(EPOCH_S + now_s),
        },
        "spec": {"providerID": f"vm://{name}"},
        "status": {
            "capacity": {"cpu": str(pool.cores), "memory": f"{pool.memory_gib}Gi", "pods": "110"},
            "allocatable": {
                "cpu": f"{pool.allocatable_millicores}m",
                "memory": f"{pool.allocatable_mib}Mi",
                "pods": "110",
            },
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }


def _registration(machine):
    card = {
        "id": machine.card_id,
        "index": 0,
        "count": PODS_PER_CARD,
        "devmem": machine.pool.card_mib,
        "devcore": 100,
        "type": machine.pool.card_type,
        "health": True,
    }
    amounts = {"nvidia.com/gpu": str(PODS_PER_CARD)}
    return {
        "metadata": {"annotations": {"hami.io/node-nvidia-register": json.dumps([card])}},
        "status": {"capacity": amounts, "allocatable": amounts},
    }
