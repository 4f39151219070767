"""Speculative changes to a ledger: nested `fork`, `revert` and `commit` in O(changes).

The overlay keeps an undo journal. `fork` pushes a mark, `revert` undoes to the last mark, and
`commit` merges into the enclosing fork. Undoing also writes the change log, so caches stay valid.
While an overlay is in use, all changes to its ledger must go through it.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import assert_never

import msgspec

from springtide.model.device import Inventory
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.resource_claims import ClaimAllocation


class _Added(msgspec.Struct, frozen=True):
    """A row was added."""


class _Held(msgspec.Struct, frozen=True):
    """A holding was added."""

    uid: str


class _Released(msgspec.Struct, frozen=True):
    holding: Holding


class _HeldAll(msgspec.Struct, frozen=True):
    uids: list[str]


class _HeldCopies(msgspec.Struct, frozen=True):
    holdings: Sequence[Holding]


class _ReleasedAll(msgspec.Struct, frozen=True):
    holdings: list[Holding]


class _Kept(msgspec.Struct, frozen=True):
    """The claims that were kept before."""

    claims: Mapping[str, ClaimAllocation]


class _Replaced(msgspec.Struct, frozen=True, kw_only=True):
    """The previous state of a replaced or vacated row; `node` is None if it was vacant."""

    row: int
    node: Node | None
    name: str
    inventories: Mapping[str, Inventory]
    closed: tuple[tuple[str, Mapping[str, str]], ...]


_JournalEntry = (
    _Added | _Held | _Released | _HeldAll | _HeldCopies | _ReleasedAll | _Kept | _Replaced
)


class Overlay:
    """A stack of speculative changes to one ledger."""

    def __init__(self, ledger: Ledger) -> None:
        self.ledger = ledger
        self._journal: list[_JournalEntry] = []
        self._marks: list[int] = []

    @property
    def depth(self) -> int:
        """Return how many forks are open."""
        return len(self._marks)

    def fork(self) -> None:
        """Open a level that can be reverted or committed."""
        self._marks.append(len(self._journal))

    def revert(self) -> None:
        """Undo everything since the last fork."""
        mark = self._marks.pop()
        while len(self._journal) > mark:
            self._undo(self._journal.pop())

    def commit(self) -> None:
        """Merge the changes since the last fork into the enclosing fork, if any."""
        self._marks.pop()
        if not self._marks:
            self._journal.clear()

    @contextmanager
    def trial(self) -> Iterator[None]:
        """Fork, and always revert on exit."""
        self.fork()
        depth = self.depth
        try:
            yield
            assert self.depth == depth, "an inner fork was left open"
        finally:
            # An exception leaves the inner forks open.
            while self.depth >= depth:
                self.revert()

    def add_node(
        self, node: Node, inventories: Mapping[str, Inventory] | None = None, *, name: str = ""
    ) -> int:
        row = self.ledger.add_node(node, inventories, name=name)
        self._record(_Added())
        return row

    def replace_node(
        self,
        row: int,
        node: Node,
        inventories: Mapping[str, Inventory] | None = None,
        *,
        name: str = "",
    ) -> None:
        before = self._save_row(row)
        self.ledger.replace_node(row, node, inventories, name=name)
        self._record(before)

    def vacate(self, row: int) -> None:
        before = self._save_row(row)
        self.ledger.vacate(row)
        self._record(before)

    def hold(self, holding: Holding) -> None:
        self.ledger.hold(holding)
        self._record(_Held(holding.uid))

    def release(self, uid: str) -> Holding:
        holding = self.ledger.release(uid)
        self._record(_Released(holding))
        return holding

    def keep_claims_of(self, holdings: Iterable[Holding]) -> None:
        """Keep the claims of these holdings allocated until the next revert, even if they go."""
        for holding in holdings:
            uid = f"claims of {holding.uid}"
            if holding.device_claims and uid not in self.ledger.holdings:
                named = tuple(claim for claim in holding.device_claims if claim.key)
                self.hold(Holding(uid=uid, row=holding.row, device_claims=named))

    def keep_claims(self, claims: Mapping[str, ClaimAllocation]) -> None:
        self._record(_Kept(self.ledger.held_claims.kept))
        self.ledger.keep_claims(claims)

    def hold_all(self, holdings: Sequence[Holding]) -> None:
        """Like `hold`, but in bulk."""
        self.ledger.hold_all(holdings)
        self._record(_HeldAll([holding.uid for holding in holdings]))

    def hold_copies(self, copies: Sequence[Holding]) -> None:
        self.ledger.hold_copies(copies)
        self._record(_HeldCopies(copies))

    def release_all(self, uids: Sequence[str]) -> list[Holding]:
        """Like `release`, but in bulk."""
        holdings = self.ledger.release_all(uids)
        self._record(_ReleasedAll(holdings))
        return holdings

    def _save_row(self, row: int) -> _Replaced:
        ledger = self.ledger
        return _Replaced(
            row=row,
            node=None if row in ledger.vacant else ledger.nodes[row],
            name=ledger.name_override(row),
            inventories=ledger.inventories_at(row),
            closed=tuple(
                (name, dict(columns.closed[row]))
                for name, columns in ledger.devices.items()
                if row in columns.closed
            ),
        )

    def _restore_row(self, before: _Replaced) -> None:
        ledger, row = self.ledger, before.row
        if before.node is None:
            ledger.vacate(row)
            return
        ledger.replace_node(row, before.node, before.inventories, name=before.name)
        for family, reasons in before.closed:
            for uid, reason in reasons.items():
                ledger.close(row, family, uid, reason)

    def _record(self, entry: _JournalEntry) -> None:
        if self._marks:
            self._journal.append(entry)

    def _undo(self, entry: _JournalEntry) -> None:
        match entry:
            case _Added():
                self.ledger.drop_last_node()
            case _Held(uid=uid):
                self.ledger.release(uid)
            case _Released(holding=holding):
                self.ledger.hold(holding)
            case _HeldAll(uids=uids):
                self.ledger.release_all(uids)
            case _HeldCopies(holdings=holdings):
                self.ledger.release_copies(holdings)
            case _ReleasedAll(holdings=holdings):
                self.ledger.hold_all(holdings)
            case _Kept(claims=claims):
                self.ledger.keep_claims(claims)
            case _Replaced():
                self._restore_row(entry)
            case _:
                assert_never(entry)
