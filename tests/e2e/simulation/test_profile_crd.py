"""The DeviceProfile CRD rejects the same documents as our decoder."""

import urllib.error
from typing import Final

import pytest

from tests.e2e.conftest import Planes
from tests.e2e.simulation.profiles import DEFINITIONS, PROFILES, is_listed
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.support.builders.profiles import Document, bad, definition, document, good
from tests.support.harness.polling import eventually

STRICTLY: Final = f"{PROFILES}?fieldValidation=Strict&dryRun=All"
SERVED: Final = {"Established": "True", "NonStructuralSchema": None, "NamesAccepted": "True"}

pytestmark = pytest.mark.timeout(180)


def conditions(plane: ControlPlane, name: str) -> Document:
    listed = plane.ask("GET", f"{DEFINITIONS}/{name}").get("status", {}).get("conditions")
    found = {each["type"]: each["status"] for each in listed or ()}
    return {name: found.get(name) for name in SERVED}


def refusal(plane: ControlPlane, made: Document) -> str:
    """Return the server's validation error, or an empty string."""
    try:
        plane.create(STRICTLY, made)
    except urllib.error.HTTPError as fault:
        return fault.read().decode()
    return ""


def test_the_server_takes_the_definition_and_what_the_reader_takes(planes: Planes) -> None:
    plane = planes(PlaneOptions())

    plane.create(DEFINITIONS, definition())
    told = eventually(
        lambda: conditions(plane, "deviceprofiles.springtide.io"), lambda seen: seen == SERVED
    )
    eventually(lambda: is_listed(plane), bool)
    refused = {name: refusal(plane, each) for name, each in good()}
    taken = [name for name, each in bad() if not refusal(plane, each)]
    plane.create(PROFILES, document())
    kept = plane.ask("GET", f"{PROFILES}/a10")

    assert told == SERVED
    assert {name: words for name, words in refused.items() if words} == {}
    assert taken == []
    assert kept["spec"]["homogeneity"] == "Strict"
    assert kept["spec"]["devices"][0]["cores"] == 100
