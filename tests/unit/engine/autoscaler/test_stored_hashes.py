"""The hashes in the status ConfigMap survive upgrades and unrelated changes.

Clusters have stored the values below. If one changes, change the code back, never the value.
"""

import typing
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from springtide.base.selectors import Selector
from springtide.base.taints import Taint
from springtide.engine.autoscaler import stored_hashes as hashes
from springtide.engine.templates.sanitize import TRANSIENT_TAINTS
from springtide.wire.documents import decode
from springtide.wire.source import InputSource

INPUT = decode(
    [InputSource("in.yaml", (Path(__file__).parent / "stored_hashes.yaml").read_bytes())]
)
GROUPS = {
    group.name: replace(group, ignored_taints=(*group.ignored_taints, *TRANSIENT_TAINTS))
    for group in INPUT.groups
}
SHARED, CLAIMED = INPUT.profiles


def sources(group, *profiles):
    return hashes.template_source(group, profiles), hashes.mismatch_source(group, profiles)


@pytest.mark.parametrize(
    ("name", "template", "mismatch"),
    [
        ("bare", "9e8925e353ad", "fe15d52f81eb"),
        ("shared", "a9bbff66e014", "2702bb475024"),
        ("claimed", "b021c6b637b9", "e8004f7608b7"),
    ],
)
def test_sources_of_release_0_2_0_are_accepted_for_the_same_description(name, template, mismatch):
    group, changed = GROUPS[name], replace(GROUPS[name], instance_type="g6.xlarge")

    assert hashes.is_template_source(template, group, INPUT.profiles)
    assert hashes.is_mismatch_source(mismatch, group, INPUT.profiles)
    assert not hashes.is_template_source(template, changed, INPUT.profiles)
    assert not hashes.is_mismatch_source(mismatch, changed, INPUT.profiles)


def test_workload_keys_are_those_of_release_0_2_0():
    keys = [hashes.workload_key(pod.namespace, pod.owner, pod.spec) for pod in INPUT.pods]

    assert keys == ["6e7f09281469", "578d57992843"]


def test_sources_of_version_2_stay_the_same():
    assert {name: sources(group, *INPUT.profiles) for name, group in GROUPS.items()} == {
        "bare": ("v2-ba093f2a6b75", "v2-3f170b69a7a2"),
        "shared": ("v2-255f9f63573f", "v2-fe3027d90e74"),
        "claimed": ("v2-9ca41cbcc427", "v2-c592763302e1"),
    }


@pytest.mark.parametrize("name", ["shared", "claimed"])
def test_other_profiles_and_the_status_of_its_own_do_not_describe_a_group(name):
    own = next(profile for profile in INPUT.profiles if profile.name == name)
    observed = replace(own, degraded="a card is missing", last_verified=SHARED.devices)

    assert sources(GROUPS[name], observed) == sources(GROUPS[name], *INPUT.profiles)


@pytest.mark.parametrize(
    ("name", "profile"),
    [
        ("shared", replace(SHARED, devices=SHARED.last_verified)),
        ("claimed", replace(CLAIMED, device_slices=())),
        ("claimed", replace(CLAIMED, selector=Selector(is_nothing=True))),
    ],
)
def test_devices_of_its_own_profile_describe_a_group(name, profile):
    assert set(sources(GROUPS[name], profile)).isdisjoint(sources(GROUPS[name], *INPUT.profiles))


@pytest.mark.parametrize(
    "change", [{"labels": {}}, {"taints": (Taint(key="new"),)}, {"device_slices": ()}]
)
def test_its_template_describes_a_group(change):
    group = GROUPS["claimed"]
    changed = replace(group, template=replace(group.template, **change))

    assert set(sources(changed)).isdisjoint(sources(group))


def test_only_the_users_ignored_taints_describe_a_group_and_only_for_mismatches():
    group = GROUPS["shared"]
    template, mismatch = sources(replace(group, ignored_taints=TRANSIENT_TAINTS))

    assert sources(replace(group, ignored_taints=("example.com/booting",))) == sources(group)
    assert (template == sources(group)[0], mismatch == sources(group)[1]) == (True, False)


def records_in(annotation):
    if isinstance(annotation, type) and issubclass(annotation, msgspec.Struct):
        return {annotation}
    return set().union(*map(records_in, typing.get_args(annotation)))


def test_every_hashed_field_exists_and_holds_only_records_with_listed_fields():
    for record, fields in hashes.HASHED_FIELDS.items():
        annotations = typing.get_type_hints(record)
        for field in fields.split():
            assert records_in(annotations[field.split(":")[-1]]) <= hashes.HASHED_FIELDS.keys()
