"""Collects what a snapshot selects."""

from collections.abc import Iterable

from springtide.wire.snapshot import Object, ObjectSelector, Selection
from springtide.wire.source import InputSource


def select(sources: Iterable[InputSource]) -> tuple[list[Object], Selection]:
    objects: list[Object] = []
    selector = ObjectSelector(objects.append)
    selector.read(sources)
    return objects, selector.finish()


def selected_objects(sources: Iterable[InputSource]) -> list[Object]:
    return select(sources)[0]
