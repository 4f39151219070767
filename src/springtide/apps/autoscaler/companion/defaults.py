"""The defaults of a companion's drains, where they are not Cluster Autoscaler's.

The other autoscaler applies its own timers to the emptied node, so ours would only add to them.
Its threshold counts HAMi's slots, of which a card has ten. Ours counts memory, and at 0.5 one
pod would keep its card.
"""

from collections.abc import Container

from msgspec.structs import replace

from springtide.apps.autoscaler.settings import AutoscalerSettings


def with_drain_defaults(
    settings: AutoscalerSettings, given: Container[str] = ()
) -> AutoscalerSettings:
    """Return the settings with these defaults, apart from the flags that were `given`."""
    options = settings.scale_down
    if "scale_down_gpu_utilization_threshold" not in given:
        options = replace(options, gpu_utilization_threshold=1.0)
    if "unremovable_node_recheck_timeout" not in given:
        options = replace(options, recheck_s=60.0)
    if "scale_down_unneeded_time" not in given:
        options = replace(options, unneeded_s=60.0)
        settings = replace(settings, swing_s=600.0)
    if "scale_down_delay_after_add" not in given:
        settings = replace(settings, delay_after_add_s=0.0)
    return replace(settings, scale_down=options)
