"""The claims of a pod."""

import pytest
from msgspec.structs import replace

from springtide.engine.scheduler.dra.pod_claims import (
    NO_CLAIMS,
    ResolvedClaim,
    ResolvedClaims,
    claim_keys,
    resolve_claims,
)
from springtide.model.pod import Owner, Pod
from springtide.model.resource_claims import ClaimTemplate, ResourceClaim
from tests.support.builders.dra import (
    claim,
    claim_allocation,
    content,
    objects,
    pod_with_claims,
    request,
)

TWO_DEVICES = content(request(count=2))
POD_WITH_GENERATED_CLAIM = replace(pod_with_claims(template="t"), made_claims=(("t", "made"),))
NOT_OWNER = "Pod default/pending (Pod is not owner)"
OWNER = Owner(kind="Pod", name="pending", uid="pending")


def test_pod_without_claims_resolves_to_no_claims() -> None:
    assert resolve_claims(pod_with_claims(), objects()) is NO_CLAIMS


def test_shareable_claim_is_keyed_by_name() -> None:
    resolved = resolve_claims(pod_with_claims("mine"), objects(claim("mine", TWO_DEVICES)))

    assert resolved.claims == (ResolvedClaim(key="default/mine", content=TWO_DEVICES),)


def test_generated_claim_has_no_key_until_allocated() -> None:
    generated = replace(claim("made", TWO_DEVICES), owner=OWNER)

    resolved = resolve_claims(POD_WITH_GENERATED_CLAIM, objects(generated))
    allocated = resolve_claims(
        POD_WITH_GENERATED_CLAIM, objects(replace(generated, allocation=claim_allocation("d")))
    )

    assert resolved.claims == (ResolvedClaim(content=TWO_DEVICES),)
    assert allocated.claims[0].key == "default/made"


def test_claim_not_yet_generated_resolves_to_its_template() -> None:
    template = ClaimTemplate(namespace="default", name="t", content=TWO_DEVICES)

    resolved = resolve_claims(pod_with_claims(template="t"), objects(template))

    assert resolved.claims == (ResolvedClaim(content=TWO_DEVICES),)


def test_a_claim_that_is_not_needed_is_left_out() -> None:
    pod = replace(pod_with_claims(template="t"), made_claims=(("t", ""),))

    assert resolve_claims(pod, objects()) == NO_CLAIMS


@pytest.mark.parametrize(
    ("pod", "claims", "error"),
    [
        (pod_with_claims("mine"), [], 'could not find ResourceClaim "default/mine"'),
        (pod_with_claims(template="t"), [], 'pod "default/pending": ResourceClaim not created yet'),
        (
            POD_WITH_GENERATED_CLAIM,
            [claim("made")],
            "ResourceClaim default/made was not created for Pod default/pending (Pod is not owner)",
        ),
        (
            pod_with_claims("mine"),
            [replace(claim("mine"), is_terminating=True)],
            'resourceclaim "mine" is being deleted',
        ),
    ],
)
def test_unusable_claim_is_an_error(pod: Pod, claims: list[ResourceClaim], error: str) -> None:
    assert resolve_claims(pod, objects(*claims)) == ResolvedClaims(error=error)


def test_claim_keys_lists_existing_claims_of_a_pod() -> None:
    assert list(claim_keys(POD_WITH_GENERATED_CLAIM)) == ["default/made"]
    assert list(claim_keys(pod_with_claims("a", template="t"))) == ["default/a"]
