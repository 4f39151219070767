"""Filter input keeps only the pod identity that plugins read."""

import pytest

from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.model.pod import Pod, PodSpec
from springtide.model.volumes import ClaimVolume, DiskKind, DiskVolume, EphemeralVolume, Volume

DISK = DiskVolume(kind=DiskKind.GCE, name="d")


def pod(name: str, volume: Volume | None = None, *, namespace: str = "default") -> Pod:
    volumes = () if volume is None else (volume,)
    return Pod(namespace=namespace, name=name, uid=name, spec=PodSpec(volumes=volumes))


@pytest.mark.parametrize(
    ("volume", "namespaces_matter", "names_matter"),
    [
        (None, False, False),
        (DISK, False, False),
        (ClaimVolume("data"), True, False),
        (EphemeralVolume("scratch"), True, True),
    ],
)
def test_pod_info_keeps_namespace_and_name_only_for_claim_lookup(
    volume: Volume | None, *, namespaces_matter: bool, names_matter: bool
) -> None:
    first = build_pod_info(pod("first", volume))

    elsewhere = build_pod_info(pod("first", volume, namespace="other"))
    second = build_pod_info(pod("second", volume))

    assert (elsewhere != first) == namespaces_matter
    assert (second != first) == names_matter
