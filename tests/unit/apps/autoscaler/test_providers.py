"""Provider configuration is validated at start-up."""

import re

import pytest

from springtide.apps.autoscaler.providers import ProviderSettings, check_provider
from springtide.apps.autoscaler.simulated_plugins import encode_registration
from springtide.base.errors import SpringtideError
from springtide.engine.profiles.comparison import compare_inventory
from springtide.model.node import Node
from springtide.state.inputs import families_of
from springtide.state.node_groups import registered_on
from springtide.state.registry import PlacementPolicies
from tests.support.builders.node_groups import decoded, device_profile, node_group, node_groups


def check(name, *, group=None, **flags):
    files = decoded(node_groups(node_group("l4", {"pool": "l4"}) | (group or {})))
    check_provider(ProviderSettings(name=name, **flags), files)


@pytest.mark.parametrize(
    ("name", "flags", "message"),
    [
        ("gce", {}, "use placeholder"),
        ("aws", {}, "--nodes=MIN:MAX:NAME"),
        ("aws", {"nodes": ("3:1:gpu",)}, "MIN at most MAX"),
        ("aws", {"auto_discovery": ("asg:tag=",)}, "use asg:tag=KEY"),
        ("clusterapi", {"auto_discovery": ("clusterapi:namespace=a/b",)}, "a/b is invalid"),
        ("clusterapi", {"cloud_config": "absent.yaml"}, "absent.yaml"),
        ("externalgrpc", {}, "address"),
        ("kwok", {"nodes": ("0:1:l4",)}, "does not use --nodes"),
        ("kwok", {"group": {"template": None}}, "needs a template"),
        ("kwok", {"group": {"name": "L4"}}, "DNS name"),
        ("kwok", {"group": {"profile": "absent"}}, "Pass its DeviceProfile"),
        ("karpenter", {}, "add karpenter.sh/nodepool"),
        ("placeholder", {"group": {"nodeSelector": None}}, "matchLabels"),
    ],
)
def test_bad_flags_and_groups_are_rejected_with_the_remedy(name, flags, message):
    with pytest.raises(SpringtideError, match=re.escape(message)):
        check(name, **flags)


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("externalgrpc", "address: https://localhost", "use HOST:PORT"),
        ("externalgrpc", "address: localhost:1\ncacert: ca.pem", "cert: is missing"),
        ("externalgrpc", "{address: 'localhost:1', cacert: a, cert: b, key: c}", "Cannot load"),
        ("externalgrpc", "address: localhost:1\ngrpc_timeout: 0s", "line 2: grpc_timeout"),
        ("kwok", "registrationDelay: -1s", "such as 5s"),
        ("kwok", "groups: {l40: {}}", "no such group"),
        ("placeholder", "priorityClassName: Very Low", "line 1: priorityClassName"),
        ("placeholder", "imag: pause", 'did you mean "image"'),
        ("placeholder", "image: a\n---\nimage: b", "contains 2 documents"),
    ],
)
def test_a_bad_cloud_config_is_rejected_with_the_field(tmp_path, name, text, message):
    (tmp_path / "config").write_text(text)

    with pytest.raises(SpringtideError, match=re.escape(message)):
        check(name, cloud_config=str(tmp_path / "config"))


@pytest.mark.parametrize(
    "device",
    [{"count": 2, "links": [[0, 50], [50, 0]]}, {"vendor": "Ascend", "type": "Ascend910B3"}],
)
def test_a_simulated_registration_matches_its_profile(device):
    files = decoded(device_profile("a", device=device))
    families, profile = families_of(files, PlacementPolicies()), files.profiles[0]

    annotations, _ = encode_registration("node", profile, families)

    registered = registered_on(Node(name="node", annotations=annotations), families)
    assert compare_inventory(profile.devices, registered).outcome.name == "VERIFIED"
