"""`why --wait` in a live cluster whose own autoscaler refuses a pod that needs part of a card."""

from contextlib import closing

import pytest

from tests.support.builders import shared_cards as cards
from tests.support.builders.queued_jobs import api_object
from tests.support.fakes import object_store
from tests.support.harness.waiting import Wait

POD = cards.shared_pod({cards.MEMORY: 7000})


@pytest.fixture
def wait(tmp_path, capsys, monkeypatch):
    monkeypatch.setitem(object_store.KINDS, ("karpenter.sh", "nodepools"), "NodePool")
    with closing(Wait(tmp_path, capsys, monkeypatch)) as opened:
        yield opened


def test_pod_is_held_up_until_a_companion_starts(wait):
    def script():
        yield 10
        wait.put(cards.companion_status(minutes=0))

    wait.put(*cards.used_node(cards.CARD_MIB), cards.stock_status(0), POD)
    wait.put(cards.stock_refusal(POD, 0))

    wait.run("pod/default/new", script=script())

    assert "sees only a node's totals" in wait.lines[0]
    assert "starts after adding 1 node" in wait.lines[1]


def test_karpenters_rules_hold_for_a_pool_that_the_companion_lacks(wait):
    pool = api_object("karpenter.sh/v1", "NodePool", "t4", {"template": {"spec": {}}})
    status = cards.companion_status("a10", label=cards.KARPENTER, minutes=0)
    wait.put(*cards.used_node(cards.CARD_MIB, label=cards.KARPENTER), pool, status, POD)

    wait.run("pod/default/new", timeout="10s")

    assert "Karpenter launches no node" in wait.out
