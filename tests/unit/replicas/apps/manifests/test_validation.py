"""Configuration requirements for manifest generation."""

from typing import Any

import pytest

from springtide.replicas.apps.manifests import (
    ManifestOptions,
    MissingOptionError,
    ToleranceFallback,
    resolve_options,
    validate_settings,
)
from springtide.wire.errors import InvalidDocumentError
from tests.support.builders.replica_manifests import CHOSEN, ORIGIN, chosen, settings

DEPLOYMENT = {"name": "chat", "kind": "Deployment"}


def demanded(choices: ManifestOptions | None = None, **fields: Any) -> None:
    """Validate a configuration."""
    validate_settings(settings(**fields), choices or chosen(), origin=ORIGIN)


def test_a_good_configuration_is_taken() -> None:
    demanded()
    demanded(workload=DEPLOYMENT, deployment={"coordination": True})
    demanded(chosen(kubernetes=(1, 32), fallback=ToleranceFallback.CLUSTER_FLAG))


def test_k_6_a_deployment_needs_coordination() -> None:
    """Covers R-38 in part."""
    with pytest.raises(InvalidDocumentError) as refused:
        demanded(workload=DEPLOYMENT)

    assert refused.value.field == "deployment.coordination"
    assert "set this to true, or use a StatefulSet" in str(refused.value)


def test_h_12_a_limit_below_what_holds_state_is_refused() -> None:
    """Covers R-57 in part."""
    with pytest.raises(InvalidDocumentError) as refused:
        demanded(chosen(floor=12), replicas={"min": 2, "max": 8})

    assert refused.value.field == "replicas.max"
    assert "8 is below 12" in str(refused.value)
    demanded(chosen(floor=8), replicas={"min": 2, "max": 8})


BAD: dict[str, tuple[dict[str, Any], str]] = {
    "a kind that nobody knows": ({"workload": {"name": "c", "kind": "CloneSet"}}, "workload.kind"),
    "no replicas at all": ({"replicas": {"min": 0, "max": 9}}, "replicas.min"),
    "an older fleet without any": (
        {"profile": "legacy", "replicas": {"min": 0, "max": 9}},
        "replicas.min",
    ),
    "no limit": ({"replicas": {"min": 1}}, "replicas.max"),
}


@pytest.mark.parametrize(("fields", "field"), BAD.values(), ids=BAD)
def test_what_cannot_be_names_its_field(fields: dict[str, Any], field: str) -> None:
    with pytest.raises(InvalidDocumentError) as refused:
        demanded(**fields)

    assert refused.value.field == field


def test_older_servers_demand_a_choice() -> None:
    with pytest.raises(
        MissingOptionError, match=r"ignores a change from 10 to 11.*--tolerance-fallback"
    ):
        demanded(chosen(kubernetes=(1, 32)))


def test_whose_pods_and_where_must_be_known() -> None:
    with pytest.raises(MissingOptionError, match="--namespace"):
        resolve_options(ManifestOptions(selector=CHOSEN.selector), settings(), None)
    with pytest.raises(MissingOptionError, match="--selector"):
        resolve_options(ManifestOptions(namespace="game"), settings(), None)
