"""The devices of a cluster and who judges claims of them, for all nodes and pods.

What the API says is taken stands; what pods that were placed since then take is the caller's.
"""

from collections.abc import Hashable
from typing import Final

from springtide.engine.scheduler.dra.evaluator import ClaimsEvaluator, UsageOf
from springtide.engine.scheduler.dra.extended_resources import (
    classes_by_resource,
    extended_requests,
)
from springtide.engine.scheduler.dra.pool_index import PoolIndex
from springtide.engine.scheduler.dra.requests import PreparedClaim, prepare_claim
from springtide.engine.scheduler.dra.selectors import DeviceSelectors, SelectorCache
from springtide.model.claim_usage import ClaimUsage, merge_pool_usage
from springtide.model.pod import PodSpec
from springtide.model.resource_claims import ClaimContent, DraObjects

EXTENDED_CLAIM: Final = "<extended-resources>"
EVALUATORS_MAX: Final = 256


class ClaimAllocator:
    """Judges of claims, kept by what is claimed."""

    def __init__(self, objects: DraObjects, selectors: DeviceSelectors) -> None:
        self.objects = objects
        self.supply = PoolIndex(objects)
        self.classes = classes_by_resource(objects.classes.values())
        self._matching = SelectorCache(selectors)
        self._judges: dict[Hashable, ClaimsEvaluator] = {}
        given = (each.allocation for each in objects.claims.values())
        self._usage = ClaimUsage(each for each in given if each is not None)

    def usage(self, placed: ClaimUsage) -> UsageOf:
        """Return what is taken of each pool, by what the API says and by pods that were placed."""
        base = self._usage.of
        return lambda pool: merge_pool_usage(base(pool), placed.of(pool))

    def wanted(self, content: ClaimContent, *, text: str) -> PreparedClaim:
        """Return a claim with its classes, or raise UnknownClass."""
        return prepare_claim(text, content, self.objects.classes)

    def judge(
        self,
        wanted: tuple[PreparedClaim, ...],
        contents: tuple[ClaimContent, ...],
        *,
        extended: frozenset[str],
        spec: PodSpec,
    ) -> ClaimsEvaluator:
        """Return the judge of claims of these contents, and of a pod's extended resources."""
        key = (contents, spec if extended else None, extended)
        known = self._judges.get(key)
        if known is None:
            if len(self._judges) >= EVALUATORS_MAX:
                self._judges.clear()
            claims = (*wanted, self._behind(spec, extended)) if extended else wanted
            known = self._judges[key] = ClaimsEvaluator(claims, self._matching)
        return known

    def _behind(self, spec: PodSpec, resources: frozenset[str]) -> PreparedClaim:
        """Return the claim behind a pod's extended resources of these names."""
        classes = {name: self.classes[name] for name in resources}
        content = ClaimContent(requests=extended_requests(spec, classes))
        by_name = {each.name: each for each in classes.values()}
        return prepare_claim(EXTENDED_CLAIM, content, by_name)
