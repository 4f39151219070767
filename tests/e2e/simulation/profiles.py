"""DeviceProfile API paths, and builders for profiles and their nodes."""

import urllib.error
from typing import Any, Final

from msgspec.structs import replace

from springtide.model.device import Device
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.support.builders.profiles import document
from tests.support.builders.records import card
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.device_plugin import NVIDIA, Devices

MERGE: Final = "application/merge-patch+json"
DEFINITIONS: Final = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
PROFILES: Final = "/apis/springtide.io/v1alpha1/deviceprofiles"


def is_crd_served(plane: ControlPlane) -> bool:
    try:
        plane.request("GET", PROFILES)
    except urllib.error.HTTPError:
        return False
    return True


def cards(name: str, count: int = 2, **fields: Any) -> tuple[Device, ...]:
    """Return the cards of a node, as its plugin registers them."""
    return tuple(
        replace(card(f"GPU-{name}-{index}"), index=index, mode="hami-core", **fields)
        for index in range(count)
    )


def pool_node(name: str, pool: str, devices: tuple[Device, ...] = ()) -> FakeNode:
    """Return a node of a pool; without devices it registers none."""
    registered = (Devices(family=NVIDIA, devices=devices),) if devices else ()
    return FakeNode(name=name, labels={"pool": pool}, devices=registered)


def pool_profile(pool: str, **spec: Any) -> Object:
    """Return the profile of a pool, with two cards a node."""
    return document(pool, nodeSelector={"matchLabels": {"pool": pool}}, **spec)
