"""Writes `--target-load`, `--min`, `--max` and `--scale-down-window` into the configuration."""

from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from typing import Final

from springtide.replicas.apps.inject.request import InjectError, InjectRequest
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.model.policy import LOAD_METRIC
from springtide.replicas.wire.config.entries import KIND
from springtide.replicas.wire.config.replicas import read_document
from springtide.replicas.wire.workloads import Manifest, SourcedObject
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

NO_FILE: Final[Manifest] = SourcedObject(
    {"apiVersion": "springtide.io/v1alpha1", "kind": KIND}, Origin(source="--target-load")
)
"""The configuration from which `--target-load` starts without `--config`."""


def with_scaling_options(config: Document, request: InjectRequest, origin: Origin) -> Document:
    """Return the configuration with these options. Its other fields and policies stay."""
    # A section of the wrong type must be reported, and not overwritten.
    read_document(config, origin=origin)
    config = deepcopy(config)
    if request.target_load is not None:
        config["scaler"] = "leader"
        config.setdefault("replicas", {}).setdefault("min", 1)
        thresholds = {"up": request.target_load, "down": request.target_load}
        _load_policy(config)["thresholds"] = thresholds
    for name, count in (("min", request.replicas_min), ("max", request.replicas_max)):
        if count is not None:
            config.setdefault("replicas", {})[name] = count
    if request.leader_scales and request.down_window_s is not None:
        config.setdefault("scaleDown", {})["window"] = f"{request.down_window_s}s"
    if request.target_load is not None and not config["replicas"].get("max"):
        raise InjectError("--target-load needs --max, the most pods that the workload may have.")
    return config


def _load_policy(config: Document) -> Document:
    """Return the policy for the counted load, which is added if the file has none."""
    policies: list[Document] = config.setdefault("policies", {}).setdefault("custom", [])
    for policy in policies:
        if policy.get("metric") == LOAD_METRIC:
            return policy
    policies.append({"metric": LOAD_METRIC, "aggregation": {"operator": "sum"}})
    return policies[-1]


@contextmanager
def naming_options(request: InjectRequest) -> Iterator[None]:
    """Report an invalid field of the configuration under the option that set it."""
    try:
        yield
    except InvalidDocumentError as error:
        for field, flag, value in (
            ("replicas.min", "--min", request.replicas_min),
            ("application.requests.url", "--metrics-url", request.metrics_urls),
            ("application.requests.gauges", "--gauge", request.gauges),
            ("application.drain", "--drain-url", request.drain_url),
        ):
            if value and error.field.partition("[")[0] == field:
                raise InvalidDocumentError(flag, line=0, field="", reason=error.reason) from error
        raise
