"""The DeviceProfile CRD rejects the same documents as our decoder."""

import urllib.error
from typing import Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.simulation.profiles import DEFINITIONS, PROFILES, is_crd_served
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.support.builders.profiles import (
    Document,
    definition,
    document,
    invalid_documents,
    valid_documents,
)
from tests.support.harness.polling import eventually

STRICT_DRY_RUN: Final = f"{PROFILES}?fieldValidation=Strict&dryRun=All"
SERVED: Final = {"Established": "True", "NonStructuralSchema": None, "NamesAccepted": "True"}

pytestmark = pytest.mark.timeout(180)


def conditions(plane: ControlPlane, name: str) -> Document:
    items = plane.request("GET", f"{DEFINITIONS}/{name}").get("status", {}).get("conditions")
    by_type = {item["type"]: item["status"] for item in items or ()}
    return {name: by_type.get(name) for name in SERVED}


def rejection(plane: ControlPlane, profile: Document) -> str:
    """Return the server's validation error, or an empty string."""
    try:
        plane.create(STRICT_DRY_RUN, profile)
    except urllib.error.HTTPError as error:
        return error.read().decode()
    return ""


def test_server_accepts_the_crd_and_the_same_documents_as_the_decoder(planes: PlaneFactory) -> None:
    plane = planes(PlaneOptions())

    plane.create(DEFINITIONS, definition())
    crd_conditions = eventually(
        lambda: conditions(plane, "deviceprofiles.springtide.io"), lambda actual: actual == SERVED
    )
    eventually(lambda: is_crd_served(plane), bool)
    errors = {name: rejection(plane, profile) for name, profile in valid_documents()}
    accepted = [name for name, profile in invalid_documents() if not rejection(plane, profile)]
    plane.create(PROFILES, document())
    stored = plane.request("GET", f"{PROFILES}/a10")

    assert crd_conditions == SERVED
    assert {name: error for name, error in errors.items() if error} == {}
    assert accepted == []
    assert stored["spec"]["homogeneity"] == "Strict"
    assert stored["spec"]["devices"][0]["cores"] == 100
