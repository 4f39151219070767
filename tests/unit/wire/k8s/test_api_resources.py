"""The table of API resources is complete and excludes sensitive kinds."""

import pytest

from springtide.wire.k8s.api_resources import (
    FILE_ONLY_KINDS,
    REPORT_RESOURCES,
    RESOURCES,
    planning_resources,
)
from springtide.wire.k8s.kinds import supported_kinds
from springtide.wire.k8s.pool_kinds import POOL_KINDS


def test_every_supported_kind_is_listed_from_the_cluster_unless_file_only() -> None:
    listed = {(api.group, api.kind) for api in RESOURCES}

    assert (supported_kinds() | POOL_KINDS) - listed == FILE_ONLY_KINDS


@pytest.mark.parametrize("kind", ["Secret", "Event", "Lease"])
def test_sensitive_kinds_are_not_requested(kind: str) -> None:
    assert kind not in {api.kind for api in RESOURCES}


def test_config_maps_are_chosen_by_their_label_or_name() -> None:
    config_maps = (api for api in RESOURCES if api.kind == "ConfigMap")

    assert [api.selector or api.field_selector for api in config_maps] == [
        "app.kubernetes.io/component=hami-scheduler",
        "mx-consumer-cim=true",
        "mx-consumer-volcano=true",
        "metadata.name=springtide-autoscaler-status",
        "metadata.name=cluster-autoscaler-status",
        "metadata.name=springtide-gang-status",
        "metadata.name=volcano-status",
        "metadata.name=volcano-scheduler-configmap",
        "metadata.name=springtide-gang",
        "metadata.name=kueue-manager-config",
    ]


def test_plan_lists_only_the_kinds_that_it_evaluates() -> None:
    names = [api.name for api in planning_resources()]

    assert {"nodes", "pods", "configmaps", "nodegroups.springtide.io"} < set(names)
    assert {
        (api.group, api.kind)
        for api in planning_resources()
        if not api.group.startswith("spring") and api not in REPORT_RESOURCES
    } <= (supported_kinds() | POOL_KINDS | {("", "ConfigMap")})


def test_paths_are_those_of_the_api() -> None:
    paths = {api.name: api.path(api.versions[0]) for api in RESOURCES}

    assert paths["nodes"] == "/api/v1/nodes"
    assert paths["storageclasses.storage.k8s.io"] == "/apis/storage.k8s.io/v1/storageclasses"
    assert paths["deviceprofiles.springtide.io"] == "/apis/springtide.io/v1alpha1/deviceprofiles"
