"""The gang scheduler's settings, as `init-params`, keys of a ConfigMap and flags."""

import json

import msgspec
import pytest

from springtide.model.gang_config import SETTING_KEYS, GangConfig, ResourceLevel
from springtide.wire.errors import MalformedObjectError
from springtide.wire.gang_config import parse_config, with_flags


def read_volcano_config(text, **keys):
    return parse_config({"volcano-scheduler.conf": text, **keys})[:2]


def read_init_params(arguments, **keys):
    section = {"name": "init-params", "arguments": arguments}
    return read_volcano_config(json.dumps({"configurations": [section]}), **keys)


def test_quoted_and_plain_values_are_read():
    config, errors = read_volcano_config("""
actions: enqueue, allocate
configurations:
- name: allocate
- name: init-params
  arguments:
    prefer-previous-node: false
    reserve-nodes: "0"
    return-wait: 1m
    pull-bandwidth: 1Gi
    image-disk-size: 2Ti
    forceEnqueue: ""
    resource-level-config: |
      {"flat": {}, "default": {"level2": {"label": "b", "reservedNode": 5},
                               "level1": {"label": "a", "reservedNode": 1}}}
""")

    assert not errors
    assert config == GangConfig(
        prefer_previous_node=False,
        reserve_nodes=0,
        return_wait_s=60,
        pull_bytes_per_s=1 << 30,
        image_disk_bytes=2 << 40,
        resource_levels={"flat": (), "default": (ResourceLevel("a", 1), ResourceLevel("b"))},
    )


@pytest.mark.parametrize(("size", "reserve", "expected"), [("8", "10", 2), ("2", "90", 0)])
def test_the_reserve_stays_below_the_super_pod_size(size, reserve, expected):
    config, (error,) = read_init_params({"super-pod-size": size, "reserve-nodes": reserve})

    assert (config.reserve_nodes, error.field) == (expected, "init-params.reserve-nodes")


@pytest.mark.parametrize(
    ("key", "value", "remedy"),
    [
        ("grace-over-time", "1", "from 2 to 3600"),
        ("pre-pull-limit", "1001", "from 0 to 1000"),
        ("super-pod-size", "9" * 50, "an integer"),
        ("previous-node-ttl", "1d", "a duration"),
        ("pull-bandwidth", "1Gbit", "bytes per second"),
        ("pull-bandwidth", "0", "bytes per second"),
        ("image-disk-size", "500", "such as 2Ti"),
        ("image-disk-size", "500GB", "such as 2Ti"),
        ("prefer-previous-node", "on", "true, false"),
        ("prefer-previous-nodes", "true", "did you mean prefer-previous-node?"),
        ("resource-level-config", "{", "correct the JSON"),
        ("resource-level-config", '{"t": {"level2": {"label": "a"}}}', "without gaps"),
    ],
)
def test_an_invalid_parameter_is_an_error_with_its_key_and_remedy(key, value, remedy):
    config, (error,) = read_init_params({key: value})

    assert config == GangConfig()
    assert key in error.field
    assert remedy in error.reason


@pytest.mark.parametrize("text", ["a: [", "- 1", "configurations: 3", "return-hold: 8h"])
def test_a_malformed_configuration_is_reported(text):
    _, (error,) = read_volcano_config(text)

    assert "volcano-scheduler.conf" in error.field


def other_value(key):
    """Return the text of a valid value that is not the setting's default."""
    default = msgspec.to_builtins(GangConfig())[key]
    if isinstance(default, bool):
        return str(not default).lower()
    texts = ("7", "7s", "7G", '{"tree": {"level1": {"label": "rack"}}}')
    return next(text for text in texts if not parse_config({key: text}).errors)


@pytest.mark.parametrize("key", SETTING_KEYS)
def test_a_setting_reads_alike_as_a_parameter_a_key_and_a_flag(key):
    values = {key: other_value(key)}

    config, errors = read_init_params(values)

    assert not errors
    assert config == parse_config(values).config == with_flags(GangConfig(), values)
    assert config != GangConfig()


def test_a_key_that_contradicts_a_parameter_is_an_error():
    _, (error,) = read_init_params({"preempt": False}, preempt="true")

    assert (error.field, "chart value" in error.reason) == ("init-params.preempt", True)
    assert read_init_params({"preempt": False}, preempt="false\n") == (
        GangConfig(preempts=False),
        [],
    )


def test_an_unknown_key_may_be_that_of_a_later_release():
    config, errors, (miss,) = parse_config({"preemt": "false"})

    assert (config, errors) == (GangConfig(), [])
    assert "did you mean preempt?" in miss.reason


def test_an_invalid_flag_is_named():
    with pytest.raises(MalformedObjectError, match=r"--pull-bandwidth.*such as 50M"):
        with_flags(GangConfig(), {"pull-bandwidth": "fast"})
