"""The `init-params` of a Volcano configuration."""

import pytest

from springtide.model.gang_job import GangConfig, ResourceLevel
from springtide.wire.ascend.init_params import read_init_params, read_volcano_config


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
def test_an_invalid_parameter_is_reported_and_keeps_its_default(key, value, remedy):
    config, (error,) = read_init_params({key: value})

    assert config == GangConfig()
    assert key in error.field
    assert remedy in error.reason


@pytest.mark.parametrize("text", ["a: [", "- 1", "configurations: 3"])
def test_a_malformed_configuration_is_reported(text):
    _, (error,) = read_volcano_config(text)

    assert "volcano-scheduler.conf" in error.field
