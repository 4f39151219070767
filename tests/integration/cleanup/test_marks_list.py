"""The list of marks is complete. `tests/conftest.py` also checks each write of a server in any test."""

import re
from pathlib import Path

import pytest

import springtide
from springtide.apps.cleanup.objects import RESOURCES
from springtide.edge.cluster import MetadataPatch, node_ref
from springtide.state.marks import CREATED_PODS, LASTING_KEYS, MARKS
from springtide.state.registry import PlacementPolicies, build_families, default_device_config
from springtide.wire.k8s.eviction_terms import SUSPENDED_RESOURCES
from tests.support.fakes.written_keys import UNLISTED, is_listed
from tests.support.harness.companion import CompanionCluster

NOT_WRITTEN_BY_SERVERS = {
    # Users set these.
    "daily-replicas", "device-profile", "gang", "gang-min-size", "guard-replicas",
    "last-checkpoint", "partial-gang-timeout", "scheduler", "simulated-pods",
    # These are in manifests, of the chart or of `replicas inject`.
    "configuration-checksum", "injected-for", "observing", "proxy-configuration", "proxy-ports",
    "scale-target",
    # These exist only in memory.
    "created-late", "decoded-job", "decoded-top-owner", "decoded-whole-gpus",
}  # fmt: skip


def test_each_key_of_our_domain_in_the_source_is_listed_or_not_written():
    texts = (path.read_text() for path in Path(springtide.__file__).parent.rglob("*.py"))
    keys = {key for text in texts for key in re.findall(r'"(springtide\.io/[-a-z]+)"', text)}
    listed = {
        *(mark.key for mark in MARKS),
        *(key for own in CREATED_PODS for key in (own.label, *own.others)),
        *(key for item in LASTING_KEYS for key in item.patterns.split()),
    }

    assert {key.partition("/")[2] for key in keys - listed} == NOT_WRITTEN_BY_SERVERS


def test_the_keys_of_every_device_family_are_listed():
    families = build_families(default_device_config(), PlacementPolicies()).values()
    keys = {key for family in families for key in family.written_annotations()}

    assert [key for key in keys if not is_listed("extender", "Pod", key)] == []


def test_the_cleanup_reads_each_kind_that_has_a_mark():
    read = {api.kind for api in (*RESOURCES, *SUSPENDED_RESOURCES)}

    assert {kind for mark in MARKS for kind in mark.kinds} == read


@pytest.mark.virtual_time
async def test_a_write_of_an_unlisted_key_is_noticed():
    patch = MetadataPatch(labels={"example.com/new": "1", "springtide.io/booking": "v1-1"})

    await CompanionCluster().cluster.patch(node_ref("system"), patch)

    assert UNLISTED.pop() == ("autoscaler", "Node", "example.com/new")
