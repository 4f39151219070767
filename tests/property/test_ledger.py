"""Ledger columns always equal the sum of the pods' usage."""

from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from springtide.model.ledger import Holding, Ledger
from tests.support.builders.ledgers import NODES, content, holdings_on, inventories_of
from tests.support.sampling import examples

HOLDINGS = st.lists(st.integers(0, 5), min_size=1, max_size=12).flatmap(
    lambda kinds: st.tuples(
        st.just(kinds),
        st.lists(
            holdings_on(kinds), min_size=1, max_size=12, unique_by=lambda holding: holding.uid
        ),
    )
)


def ledger_of(kinds: list[int]) -> Ledger:
    ledger = Ledger()
    for index, kind in enumerate(kinds):
        ledger.add_node(NODES[kind], inventories_of(kind), name=f"node-{index}")
    return ledger


@settings(max_examples=examples(50))
@given(HOLDINGS)
def test_releasing_undoes_holding(drawn: tuple[list[int], list[Holding]]) -> None:
    kinds, (*usages, last) = drawn
    ledger = ledger_of(kinds)
    for holding in usages:
        ledger.hold(holding)
    before = content(ledger)

    ledger.hold(last)
    ledger.check()
    ledger.release(last.uid)

    assert content(ledger) == before


@pytest.mark.exhaustive
@settings(max_examples=examples(50))
@given(HOLDINGS, st.randoms(use_true_random=False))
def test_order_of_holdings_does_not_matter(
    drawn: tuple[list[int], list[Holding]], rng: Random
) -> None:
    kinds, usages = drawn
    first, second = ledger_of(kinds), ledger_of(kinds)
    shuffled = list(usages)
    rng.shuffle(shuffled)

    for holding in usages:
        first.hold(holding)
    for holding in shuffled:
        second.hold(holding)

    assert content(first) == content(second)


@pytest.mark.exhaustive
@settings(max_examples=examples(50))
@given(HOLDINGS)
def test_releasing_every_holding_restores_an_empty_ledger(
    drawn: tuple[list[int], list[Holding]],
) -> None:
    kinds, usages = drawn
    ledger = ledger_of(kinds)
    for holding in usages:
        ledger.hold(holding)

    for holding in usages:
        ledger.release(holding.uid)

    ledger.check()
    assert content(ledger) == content(ledger_of(kinds))
    assert ledger.overcommitted() == []
