"""Expands a profile's plugin sets into one list per extension point.

A plugin runs at a point if it is enabled there, or enabled in `multiPoint` and not disabled there.
Plugins listed in both come first, then the other `multiPoint` plugins, then those listed only at
the point.
"""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from springtide.model.scheduler_config import ALL_PLUGINS, Plugin, Plugins, PluginSet

SCORE: Final = "score"
SCORE_MAX: Final = 100
_INT64_MAX: Final = 2**63 - 1
_INT64: Final = 2**64

EXTENSION_POINTS: Final[Mapping[str, str]] = {
    "preFilter": "PreFilterPlugin",
    "filter": "FilterPlugin",
    "postFilter": "PostFilterPlugin",
    "reserve": "ReservePlugin",
    "preScore": "PreScorePlugin",
    SCORE: "ScorePlugin",
    "preBind": "PreBindPlugin",
    "bind": "BindPlugin",
    "postBind": "PostBindPlugin",
    "permit": "PermitPlugin",
    "preEnqueue": "PreEnqueuePlugin",
    "queueSort": "QueueSortPlugin",
}
"""Extension points in initialization order, with their upstream interface names."""

_MULTI_POINT: Final = ("plugins", "multiPoint", "enabled")
_FILTERS: Final = ("preFilter", "filter")
_SCORED: Final = ("preScore", SCORE)

KNOWN_PLUGINS: Final[Mapping[str, frozenset[str]]] = {
    name: frozenset(points)
    for name, points in {
        "SchedulingGates": ("preEnqueue",),
        "PrioritySort": ("queueSort",),
        "NodeName": _FILTERS,
        "NodeUnschedulable": _FILTERS,
        "TaintToleration": (*_FILTERS, *_SCORED),
        "NodeAffinity": (*_FILTERS, *_SCORED),
        "NodePorts": _FILTERS,
        "NodeResourcesFit": (*_FILTERS, *_SCORED),
        "VolumeRestrictions": _FILTERS,
        "NodeVolumeLimits": _FILTERS,
        "VolumeBinding": (*_FILTERS, *_SCORED, "reserve", "preBind"),
        "VolumeZone": _FILTERS,
        "PodTopologySpread": (*_FILTERS, *_SCORED),
        "InterPodAffinity": (*_FILTERS, *_SCORED),
        "DynamicResources": (
            *_FILTERS, "postFilter", SCORE, "reserve", "preBind", "preEnqueue",
        ),
        "DefaultPreemption": ("postFilter", "preEnqueue"),
        "NodeResourcesBalancedAllocation": _SCORED,
        "ImageLocality": (SCORE,),
        "DefaultBinder": ("bind",),
        "NodeDeclaredFeatures": _FILTERS,
        # It acts only on running pods whose resize waits for room.
        "DeferredPodScheduling": (*_FILTERS, "bind"),
    }.items()
}  # fmt: skip
"""The plugins of kube-scheduler and their extension points, with the default feature gates of 1.37 or 1.38."""

Lists = Mapping[str, tuple[str, ...]]


class PluginConfigError(Exception):
    """An invalid plugin set, with kube-scheduler's message and the field path."""

    def __init__(self, text: str, *path: str | int) -> None:
        super().__init__(text)
        self.text = text
        self.path = path


class EffectivePlugins(msgspec.Struct, frozen=True, kw_only=True):
    """A profile's ordered plugins by extension point, and their score weights."""

    points: Lists
    weights: tuple[tuple[str, int], ...]


def effective_plugins(plugins: Plugins, profile: str) -> EffectivePlugins:
    """Expand a profile's plugin sets, or raise `PluginConfigError`."""
    sets = dict(plugins.points())
    multi_point = plugins.multi_point.enabled
    for point, kind in EXTENSION_POINTS.items():
        _check(point, kind, sets[point])
    points = {
        point: _expand_multi_point(point, kind, sets[point], multi_point)
        for point, kind in EXTENSION_POINTS.items()
    }
    _check_counts(points, profile)
    weights = _weights((*plugins.score.enabled, *multi_point))
    scores = tuple((name, weights[name]) for name in points[SCORE])
    return EffectivePlugins(points=points, weights=scores)


def names_of(plugins: Plugins) -> frozenset[str]:
    """Return every plugin that is enabled anywhere."""
    return frozenset(
        plugin.name for _, plugin_set in plugins.points() for plugin in plugin_set.enabled
    )


def _check(point: str, kind: str, plugin_set: PluginSet) -> None:
    """Validate the plugins enabled at one extension point."""
    seen: set[str] = set()
    for index, plugin in enumerate(plugin_set.enabled):
        name, path = plugin.name, ("plugins", point, "enabled", index)
        _check_known(name, kind, *path)
        if point not in KNOWN_PLUGINS[name]:
            raise PluginConfigError(f'plugin "{name}" does not extend {kind} plugin', *path)
        if name in seen:
            raise PluginConfigError(f'plugin "{name}" already registered as "{kind}"', *path)
        seen.add(name)


def _check_known(name: str, kind: str, *path: str | int) -> None:
    if name not in KNOWN_PLUGINS:
        raise PluginConfigError(f'{kind} "{name}" does not exist', *path)


def _expand_multi_point(
    point: str, kind: str, plugin_set: PluginSet, multi_point: Iterable[Plugin]
) -> tuple[str, ...]:
    enabled = [plugin.name for plugin in plugin_set.enabled]
    disabled = plugin_set.disabled_names
    if ALL_PLUGINS in disabled:
        return tuple(enabled)
    overridden: set[str] = set()
    added: list[str] = []
    for plugin in multi_point:
        name = plugin.name
        _check_known(name, kind, *_MULTI_POINT)
        if point not in KNOWN_PLUGINS[name] or name in disabled:
            continue
        if name in enabled:
            overridden.add(name)
        elif name in added:
            raise PluginConfigError(
                f'plugin "{name}" already registered as "{kind}"', *_MULTI_POINT
            )
        else:
            added.append(name)
    first = [name for name in enabled if name in overridden]
    return (*first, *added, *(name for name in enabled if name not in overridden))


def _check_counts(points: Lists, profile: str) -> None:
    named = f'profile with scheduler name "{profile}"'
    if len(points["queueSort"]) != 1:
        count = len(points["queueSort"])
        text = f"only one queue sort plugin required for {named}, but got {count}"
        raise PluginConfigError(text, "plugins")
    if not points["bind"]:
        raise PluginConfigError(f"at least one bind plugin is needed for {named}", "plugins")


def _weights(plugins: Iterable[Plugin]) -> dict[str, int]:
    """Return each score plugin's weight: the first one specified, or 1."""
    weights: dict[str, int] = {}
    total = 0
    for plugin in plugins:
        if SCORE not in KNOWN_PLUGINS[plugin.name] or plugin.name in weights:
            continue
        weights[plugin.name] = weight = plugin.weight or 1
        # This also catches negative weights, because the int64 difference overflows.
        if weight * SCORE_MAX > _wrap_int64(_INT64_MAX - total):
            text = "score plugins: total score of Score plugins could overflow"
            raise PluginConfigError(text, "plugins", SCORE)
        total += weight * SCORE_MAX
    return weights


def _wrap_int64(value: int) -> int:
    return (value + _INT64 // 2) % _INT64 - _INT64 // 2
