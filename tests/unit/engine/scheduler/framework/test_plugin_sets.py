"""Plugin sets per extension point, and their validation."""

import pytest

from springtide.engine.scheduler.framework.plugin_sets import (
    KNOWN_PLUGINS,
    EffectivePlugins,
    PluginConfigError,
    effective_plugins,
)
from springtide.model.scheduler_config import Plugin, Plugins, PluginSet

MINIMUM = ("PrioritySort", "DefaultBinder")


def for_all(*names: str | Plugin, **points: PluginSet) -> Plugins:
    """Return the plugins of a profile that enables these for all of their points."""
    plugins = tuple(Plugin(name) if isinstance(name, str) else name for name in (*MINIMUM, *names))
    return Plugins(multi_point=PluginSet(enabled=plugins), **points)


def enabled(*names: str) -> PluginSet:
    return PluginSet(enabled=tuple(Plugin(name) for name in names))


def disabled(*names: str) -> PluginSet:
    return PluginSet(disabled=tuple(Plugin(name) for name in names))


def filters(plugins: Plugins) -> tuple[str, ...]:
    return effective(plugins).points["filter"]


def effective(plugins: Plugins) -> EffectivePlugins:
    return effective_plugins(plugins, "mine")


def config_error(plugins: Plugins) -> PluginConfigError:
    with pytest.raises(PluginConfigError) as caught:
        effective(plugins)
    return caught.value


def test_multi_point_plugin_is_enabled_at_the_points_it_implements() -> None:
    result = effective(for_all("NodePorts", "ImageLocality"))

    assert result.points["filter"] == result.points["preFilter"] == ("NodePorts",)
    assert result.points["score"] == ("ImageLocality",)
    assert result.points["bind"] == ("DefaultBinder",)


def test_a_plugin_that_a_point_names_again_comes_first_there() -> None:
    plugins = for_all("NodeName", "NodePorts", "VolumeZone", filter=enabled("VolumeZone"))

    assert filters(plugins) == ("VolumeZone", "NodeName", "NodePorts")
    assert effective(plugins).points["preFilter"] == ("NodeName", "NodePorts", "VolumeZone")


def test_a_plugin_that_only_a_point_names_comes_last_there() -> None:
    plugins = for_all("NodeName", filter=enabled("NodePorts"))

    assert filters(plugins) == ("NodeName", "NodePorts")


def test_a_point_may_leave_out_one_plugin_or_all() -> None:
    assert filters(for_all("NodeName", "NodePorts", filter=disabled("NodeName"))) == ("NodePorts",)
    assert filters(for_all("NodeName", "NodePorts", filter=disabled("*"))) == ()


def test_the_weight_of_the_point_counts_and_no_weight_is_one() -> None:
    score_set = PluginSet(enabled=(Plugin("TaintToleration", 9),))

    result = effective(for_all(Plugin("TaintToleration", 3), "ImageLocality", score=score_set))

    assert result.weights == (("TaintToleration", 9), ("ImageLocality", 1))


@pytest.mark.parametrize(
    ("plugins", "text", "path"),
    [
        (
            for_all(filter=enabled("NodeName", "Mine")),
            'FilterPlugin "Mine" does not exist',
            ("plugins", "filter", "enabled", 1),
        ),
        (
            for_all("Mine"),
            'PreFilterPlugin "Mine" does not exist',
            ("plugins", "multiPoint", "enabled"),
        ),
        (
            for_all(score=enabled("NodePorts")),
            'plugin "NodePorts" does not extend ScorePlugin plugin',
            ("plugins", "score", "enabled", 0),
        ),
        (
            for_all(filter=enabled("NodeName", "NodeName")),
            'plugin "NodeName" already registered as "FilterPlugin"',
            ("plugins", "filter", "enabled", 1),
        ),
        (
            for_all("NodeName", "NodeName"),
            'plugin "NodeName" already registered as "PreFilterPlugin"',
            ("plugins", "multiPoint", "enabled"),
        ),
        (
            for_all(bind=disabled("*")),
            'at least one bind plugin is needed for profile with scheduler name "mine"',
            ("plugins",),
        ),
        (
            for_all(queue_sort=disabled("*")),
            'only one queue sort plugin required for profile with scheduler name "mine", but got 0',
            ("plugins",),
        ),
        (
            for_all(Plugin("ImageLocality", -1), Plugin("TaintToleration", 3)),
            "score plugins: total score of Score plugins could overflow",
            ("plugins", "score"),
        ),
    ],
)
def test_invalid_plugin_lists_are_rejected_with_kube_scheduler_messages(
    plugins: Plugins, text: str, path: tuple[str | int, ...]
) -> None:
    error = config_error(plugins)

    assert (error.text, error.path) == (text, path)


def test_every_known_plugin_has_a_point() -> None:
    assert all(KNOWN_PLUGINS.values())
