"""Converts the pod fields that no filter reads.

Few pods have preferred terms, so those are always converted. Images are converted only on request.
For manifests, label keys are merged into affinity selectors as the API server would.
"""

from collections.abc import Iterable, Mapping

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorTerm
from springtide.model.preferences import NO_PREFERENCES, Preferences, PreferredNodes, PreferredPods
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed, is_present
from springtide.wire.k8s.pod_affinity import merge_term_keys, to_term

_AFFINITY = msgspec.json.Decoder(schema.Affinity)
_PREFERRED = b"preferredDuringScheduling"


def to_preferences(
    spec: schema.PodSpec, cache: DecodeCache, *, labels: Mapping[str, str] | None = None
) -> Preferences:
    """Convert preferences, or raise MalformedObjectError; pass `labels` for manifests."""
    if cache.with_preferences:
        images = _images(spec)
    elif spec.affinity and _PREFERRED in bytes(spec.affinity):
        images = ()
    else:
        return NO_PREFERENCES
    key = (bytes(spec.affinity), images)
    result = cache.preferences(key, lambda: _preferences(spec, images))
    return result if labels is None or not _has_keys(result) else _merge_keys(result, labels)


def _images(spec: schema.PodSpec) -> tuple[str, ...]:
    volume_images = (volume.image for volume in spec.volumes if volume.image is not None)
    return (
        *[container.image for container in spec.init_containers],
        *[container.image for container in spec.containers],
        *[image.reference for image in volume_images],
    )


def _preferences(spec: schema.PodSpec, images: tuple[str, ...]) -> Preferences:
    affinity = schema.Affinity()
    if is_present(spec.affinity):
        affinity = decode_typed(spec.affinity, _AFFINITY, path="spec.affinity", unknown=[])
    pod_affinity, anti = affinity.pod_affinity, affinity.pod_anti_affinity
    nodes = affinity.node_affinity.preferred_during_scheduling_ignored_during_execution
    return Preferences(
        nodes=tuple(_preferred(term) for term in nodes),
        near=_weighted_terms(pod_affinity.preferred_during_scheduling_ignored_during_execution),
        away=_weighted_terms(anti.preferred_during_scheduling_ignored_during_execution),
        images=images,
    )


def _preferred(preferred: schema.PreferredNodeTerm) -> PreferredNodes:
    term = preferred.preference
    return PreferredNodes(
        preferred.weight,
        NodeSelectorTerm(expressions=term.match_expressions, fields=term.match_fields),
    )


def _weighted_terms(terms: Iterable[schema.WeightedPodAffinityTerm]) -> tuple[PreferredPods, ...]:
    return tuple(PreferredPods(term.weight, to_term(term.pod_affinity_term)) for term in terms)


def _has_keys(preferences: Preferences) -> bool:
    terms = (entry.term for entry in (*preferences.near, *preferences.away))
    return any(term.match_label_keys or term.mismatch_label_keys for term in terms)


def _merge_keys(preferences: Preferences, labels: Mapping[str, str]) -> Preferences:
    def merge(preferred: tuple[PreferredPods, ...]) -> tuple[PreferredPods, ...]:
        return tuple(
            PreferredPods(entry.weight, merge_term_keys(entry.term, labels)) for entry in preferred
        )

    return replace(preferences, near=merge(preferences.near), away=merge(preferences.away))
