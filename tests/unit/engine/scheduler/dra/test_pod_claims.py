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

TWO = content(request(count=2))
MADE = replace(pod_with_claims(template="t"), made_claims=(("t", "made"),))
NOT_OWNER = "Pod default/pending (Pod is not owner)"
OWN = Owner(kind="Pod", name="pending", uid="pending")


def test_a_pod_without_claims_asks_nothing() -> None:
    assert resolve_claims(pod_with_claims(), objects()) is NO_CLAIMS


def test_a_claim_that_several_pods_may_use_goes_by_its_name() -> None:
    asked = resolve_claims(pod_with_claims("mine"), objects(claim("mine", TWO)))

    assert asked == ResolvedClaims(claims=(ResolvedClaim(key="default/mine", content=TWO),))


def test_a_claim_that_is_made_for_the_pod_has_no_name_of_its_own() -> None:
    made = replace(claim("made", TWO), owner=OWN)

    asked = resolve_claims(MADE, objects(made))
    allocated = resolve_claims(MADE, objects(replace(made, allocation=claim_allocation("d"))))

    assert asked == ResolvedClaims(claims=(ResolvedClaim(content=TWO),))
    assert allocated.claims[0].key == "default/made"


def test_a_claim_that_is_still_to_be_made_asks_what_its_template_says() -> None:
    template = ClaimTemplate(namespace="default", name="t", content=TWO)

    asked = resolve_claims(pod_with_claims(template="t"), objects(template))

    assert asked == ResolvedClaims(claims=(ResolvedClaim(content=TWO),))


def test_a_claim_that_is_not_needed_is_left_out() -> None:
    pod = replace(pod_with_claims(template="t"), made_claims=(("t", ""),))

    assert resolve_claims(pod, objects()) == NO_CLAIMS


@pytest.mark.parametrize(
    ("pod", "claims", "fault"),
    [
        (pod_with_claims("mine"), [], 'could not find ResourceClaim "default/mine"'),
        (pod_with_claims(template="t"), [], 'pod "default/pending": ResourceClaim not created yet'),
        (
            MADE,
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
def test_a_claim_that_the_pod_cannot_have_is_a_fault(
    pod: Pod, claims: list[ResourceClaim], fault: str
) -> None:
    assert resolve_claims(pod, objects(*claims)) == ResolvedClaims(fault=fault)


def test_the_claims_that_exist_for_a_pod_are_known_by_name() -> None:
    assert list(claim_keys(MADE)) == ["default/made"]
    assert list(claim_keys(pod_with_claims("a", template="t"))) == ["default/a"]
