"""The timers of a simulated workload: those of the guides, and short ones for many histories."""

from pathlib import Path
from typing import Final, NamedTuple

import yaml
from msgspec.structs import replace

from springtide.replicas.apps.manifests.hpa import PERIOD_S
from springtide.replicas.apps.manifests.options import ScaleDownBehavior
from springtide.replicas.model.behavior import SAFE, Publication
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.policy import LOAD_METRIC
from springtide.replicas.model.settings import (
    LabelSettings,
    PullSettings,
    ReplicaSettings,
    WindowSettings,
)
from springtide.replicas.wire.config.replicas import read_replicas
from springtide.wire.k8s.controllers.fields import merge
from springtide.wire.origin import Origin
from tests.support.harness.members import SETTINGS

_EXAMPLE: Final = Path(__file__).parents[4] / "examples/inference/replicas.yaml"


class Timers(NamedTuple):
    settings: ReplicaSettings
    hpa_period_s: int
    scale_down: ScaleDownBehavior
    session_s_max: int
    grace_s: int = 900


def _read_settings(document):
    derived = {
        "workload": {"name": "chat", "kind": "StatefulSet"},
        "controller": {"enabled": True},
        "metrics": {"enabled": True},
    }
    return read_replicas(merge(document, derived), origin=Origin(source=_EXAMPLE.name))


def _leader_timers(*, session_s_max, **fields):
    policy = {"metric": LOAD_METRIC, "thresholds": {"up": 1, "down": 1}}
    document = {
        "kind": "ReplicasConfiguration",
        "scaler": "leader",
        "replicas": {"max": 8},
        "policies": {"custom": [policy]},
    }
    no_hpa = ScaleDownBehavior(window_s=0, period_s=0)
    return Timers(_read_settings(document | fields), 0, no_hpa, session_s_max)


GUIDE: Final = Timers(
    _read_settings(yaml.safe_load(_EXAMPLE.read_text())),
    PERIOD_S,
    ScaleDownBehavior(),
    session_s_max=240,
)
LEADER: Final = _leader_timers(session_s_max=240)
LEADER_SHORT: Final = _leader_timers(
    session_s_max=40, scaleDown={"window": "20s"}, unavailableTimeout="60s"
)
SHORT: Final = Timers(
    replace(
        SETTINGS,
        knobs=replace(SAFE, publication=Publication.EARLY),
        schedule=RoundSchedule(period_ms=10_000),
        windows=WindowSettings(down_ms=20_000),
        pull=PullSettings(interval_ms=5_000, export_interval_ms=1_000, scrape_interval_ms=4_000),
        labels=LabelSettings(is_ready_early=True, init_wait_ms=10_000),
        unavailable_timeout_ms=60_000,
    ),
    hpa_period_s=5,
    scale_down=ScaleDownBehavior(window_s=15, pods=8, period_s=5),
    session_s_max=40,
)
