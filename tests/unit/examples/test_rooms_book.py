"""The rooms example's state and journal."""

from pathlib import Path

import pytest

from examples.rooms.book import (
    Changed,
    Created,
    JournalEntry,
    RoomBook,
    RoomReceived,
    RoomRejected,
    TransferAborted,
    TransferCancelled,
    TransferCompleted,
    TransferExpected,
    TransferStarted,
)
from examples.rooms.journal import FileJournal, JournalLockedError
from examples.rooms.room import Room

LOBBY = Room(id="rooms-0.0.1", people=3)
MOVED = Room(id="rooms-0.0.1", version=2, people=3)


def book(*entries: JournalEntry) -> RoomBook:
    """Return a book with these journal entries applied."""
    room_book = RoomBook()
    for entry in entries:
        room_book.apply(entry)
    return room_book


def test_room_in_transfer_is_still_owned_but_rejects_writes() -> None:
    sender = book(Created(LOBBY), TransferStarted(LOBBY.id, 2, "rooms-1"))

    assert sender.owned == 1
    assert not sender.accepts_writes(LOBBY.id)


def test_transferred_room_is_owned_only_by_the_receiver() -> None:
    sender = book(
        Created(LOBBY), TransferStarted(LOBBY.id, 2, "rooms-1"), TransferCompleted(LOBBY.id)
    )
    receiver = book(TransferExpected(LOBBY.id, "rooms-0"), RoomReceived(MOVED))

    assert sender.owned == 0
    assert sender.moved_to == {LOBBY.id: "rooms-1"}
    assert receiver.accepts_writes(LOBBY.id)
    assert receiver.owned == 1


def test_expected_room_counts_as_owned_until_dropped() -> None:
    assert book(TransferExpected(LOBBY.id, "rooms-0")).owned == 1
    assert book(TransferExpected(LOBBY.id, "rooms-0"), TransferCancelled(LOBBY.id)).owned == 0


def test_only_an_expected_room_is_accepted_and_only_once() -> None:
    expecting = book(TransferExpected(LOBBY.id, "rooms-0"))
    received = book(TransferExpected(LOBBY.id, "rooms-0"), RoomReceived(MOVED))

    assert expecting.entry_for(MOVED, "rooms-0") == RoomReceived(MOVED)
    assert expecting.entry_for(MOVED, "rooms-2") == RoomRejected(LOBBY.id, 2)
    assert RoomBook().entry_for(MOVED, "rooms-0") == RoomRejected(LOBBY.id, 2)
    assert received.entry_for(MOVED, "rooms-0") is None


def test_late_copy_of_a_rejected_transfer_is_ignored_even_if_the_room_is_expected() -> None:
    receiver = book(RoomRejected(LOBBY.id, 2), TransferExpected(LOBBY.id, "rooms-0"))
    sender = book(
        Created(LOBBY), TransferStarted(LOBBY.id, 2, "rooms-1"), TransferAborted(LOBBY.id, 3)
    )

    assert receiver.entry_for(MOVED, "rooms-0") is None
    assert sender.accepts_writes(LOBBY.id)
    assert sender.rooms[LOBBY.id].version == 3


def test_room_returning_unchanged_is_accepted_as_a_newer_version() -> None:
    entries = (Created(LOBBY), TransferStarted(LOBBY.id, 2, "rooms-1"), TransferCompleted(LOBBY.id))
    back = Room(id=LOBBY.id, version=3, people=3)

    returned = book(*entries, TransferExpected(LOBBY.id, "rooms-1"))

    assert returned.entry_for(back, "rooms-1") == RoomReceived(back)


def test_each_change_increments_the_version() -> None:
    room_book = book(Created(LOBBY), Changed(LOBBY.id, "hello", None), Changed(LOBBY.id, "", 5))

    assert room_book.rooms[LOBBY.id] == Room(id=LOBBY.id, version=3, people=5, messages=("hello",))


@pytest.mark.parametrize(
    ("room", "never"),
    [("rooms-0.0.1", False), ("rooms-0.1.0", True), ("rooms-0.x", True), ("rooms-1.7.0", False)],
)
def test_only_the_naming_member_knows_that_a_room_was_never_created(
    *, room: str, never: bool
) -> None:
    assert book(Created(LOBBY)).was_never_created(room, by="rooms-0") is never


def test_reopened_journal_returns_all_entries_except_a_torn_line(
    tmp_path: Path,
) -> None:
    path = tmp_path / "rooms-0.jsonl"
    written: list[JournalEntry] = [Created(LOBBY), Changed(LOBBY.id, "hello", None)]
    journal = FileJournal(path)
    for entry in written:
        journal.append(entry)
    journal.close()
    with path.open("ab") as torn:
        torn.write(b'{"type":"Giving","id":"rooms')

    reopened = FileJournal(path)

    assert reopened.entries() == written
    reopened.append(TransferStarted(LOBBY.id, 3, "rooms-1"))
    assert reopened.entries() == [*written, TransferStarted(LOBBY.id, 3, "rooms-1")]
    reopened.close()


def test_two_processes_do_not_write_one_journal(tmp_path: Path) -> None:
    path = tmp_path / "rooms-0.jsonl"
    first = FileJournal(path)

    with pytest.raises(JournalLockedError, match="is locked by another process"):
        FileJournal(path)

    first.close()
