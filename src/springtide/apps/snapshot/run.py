"""Writes sources as one deterministic `List`, with one object per line.

Input order is preserved, because a plan may depend on it. The objects are kept as text, and each
step handles one at a time: as plain data, those of 1,000 nodes would take a gigabyte.
"""

import gc
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import msgspec

from springtide.apps.snapshot.losses import Findings, find_losses
from springtide.apps.snapshot.original import OriginalInput
from springtide.apps.snapshot.pools import PoolReplacement
from springtide.wire import snapshot_marker
from springtide.wire.gang_records import is_gang_status
from springtide.wire.snapshot import (
    Object,
    ObjectList,
    ObjectSelector,
    Pseudonyms,
    Selection,
    anonymize_objects,
    redact_object,
)
from springtide.wire.source import InputSource

_LOSSES: Final = (
    "The snapshot lacks information on which some results depend. "
    "It records this, so those results are reported as incomplete."
)


class SnapshotOptions(msgspec.Struct, frozen=True, kw_only=True):
    """What to keep. A `key` enables anonymisation; equal keys give equal pseudonyms."""

    keeps_arguments: bool = False
    key: bytes | None = None
    keeps_order: bool = False
    is_partial: bool = False
    """The sources lack objects that could not be listed."""


class SnapshotResult(msgspec.Struct, frozen=True, kw_only=True):
    """The document, its object count, and the counts of omitted objects by kind."""

    data: bytes
    objects: int
    left_out: Mapping[str, int]
    notes: tuple[str, ...] = ()


def run(sources: Iterable[InputSource], choices: SnapshotOptions) -> SnapshotResult:
    """Build the snapshot, reading each source once. Raises a document error for malformed input."""
    # 1. Select and redact the objects, and note what the reports find in the input as it is.
    objects, selection, before = _read(sources, choices)
    _free_cycles()
    notes = selection.notes
    # 2. Anonymise only now, because a pseudonym depends on the names in all objects.
    if choices.key is not None:
        names = Pseudonyms(choices.key, keeps_order=choices.keeps_order)
        objects, assumptions = _anonymize(objects, names)
        notes += assumptions
        _free_cycles()
    count = len(objects)
    for empty_list in selection.empty_lists:
        objects.add(empty_list)
    # 3. Record the findings that the snapshot does not reproduce.
    losses = (
        snapshot_marker.EVERYTHING
        if choices.is_partial
        else find_losses(before, objects.to_bytes(), is_anonymized=choices.key is not None)
    )
    if losses is not None:
        objects.add(snapshot_marker.to_object(losses))
        notes += (_LOSSES,)
    return SnapshotResult(
        data=objects.to_bytes(), objects=count, left_out=selection.left_out, notes=notes
    )


def _read(
    sources: Iterable[InputSource], choices: SnapshotOptions
) -> tuple[ObjectList, Selection, Findings | None]:
    # The anonymiser numbers the entries of a ConfigMap in the order in which they were written.
    objects = ObjectList(sorts_keys=choices.key is None)

    def keep(value: Object) -> None:
        if value.get("kind") != snapshot_marker.KIND:
            objects.add(redact_object(value, keeps_arguments=choices.keeps_arguments))

    original = OriginalInput()
    selector = ObjectSelector(keep, share=original.read)
    selector.read(sources)
    findings, time = original.finish()
    if time is not None:
        keep(time)
    return objects, selector.finish(), findings


def _anonymize(objects: ObjectList, names: Pseudonyms) -> tuple[ObjectList, tuple[str, ...]]:
    """Return the anonymised objects, and the assumptions behind their node groups."""
    replacement = PoolReplacement(objects)
    _free_cycles()
    anonymized = ObjectList(sorts_keys=True)
    for value in anonymize_objects(_WithoutFreeText(replacement), names):
        anonymized.add(value)
    return anonymized, replacement.notes


def _free_cycles() -> None:
    """Free what a step has left in reference cycles, such as a decoder with the whole cluster.

    The command runs without automatic collection, so all of that is in the youngest generation.
    """
    gc.collect(0)


class _WithoutFreeText:
    """The objects except for events and the gang scheduler's status, to iterate over."""

    def __init__(self, objects: Iterable[Object]) -> None:
        self._objects = objects

    def __iter__(self) -> Iterator[Object]:
        for value in self._objects:
            kind = value.get("kind")
            # The text of an event can hold anything, and its reason says little without it.
            if kind != "Event" and not (kind == "ConfigMap" and is_gang_status(value)):
                yield value
