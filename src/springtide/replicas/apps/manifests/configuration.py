"""Derives the options of manifest generation from a ReplicasConfiguration."""

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import MalformedSelectorError, parse_selector
from springtide.replicas.apps.manifests.options import Document, ManifestOptions, MissingOptionError
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.wire.config import lint as config_lint
from springtide.replicas.wire.config.durations import parse_ms
from springtide.replicas.wire.config.entries import ReplicasDocument
from springtide.replicas.wire.config.member import KubernetesEntry
from springtide.replicas.wire.config.replicas import read_document, read_replicas
from springtide.wire.config.profile_encoder import UnrepresentableError, selector_object
from springtide.wire.origin import Origin


class ManifestInput(msgspec.Struct, frozen=True, kw_only=True):
    document: ReplicasDocument
    settings: ReplicaSettings
    origin: Origin
    grace_s_min: int
    warnings: tuple[config_lint.ConfigLintWarning, ...]

    @property
    def cluster(self) -> KubernetesEntry | None:
        return None if self.document.store is None else self.document.store.kubernetes

    @property
    def warning_lines(self) -> list[str]:
        return [f"{self.origin.source}: {entry.field}: {entry.message}" for entry in self.warnings]


def read_input(value: object, origin: Origin) -> ManifestInput:
    document = read_document(value, origin=origin)
    grace_ms = parse_ms(document.controller.stop_grace or "0s", origin, ("controller", "stopGrace"))
    return ManifestInput(
        document=document,
        settings=read_replicas(value, origin=origin),
        origin=origin,
        grace_s_min=-(-grace_ms // 1000),
        warnings=config_lint.lint(document, origin=origin),
    )


def configure(choices: ManifestOptions, config: ManifestInput) -> ManifestOptions:
    """Add what the configuration implies to the options of the command line."""
    document, cluster = config.document, config.cluster
    store, process, application = document.store, document.process, document.application
    if choices.uses_keda and document.prometheus is None:
        reason = "KEDA reads the count from Prometheus; set its URL."
        raise config.origin.error(("prometheus", "url"), reason)
    uses_etcd = store is not None and cluster is None
    port = process.metrics_bind_address.rpartition(":")[2]
    number = int(port) if port.isdecimal() else 0
    return replace(
        choices,
        met_by=read_selector(cluster.selector if cluster else "", "store.kubernetes.selector"),
        in_cluster=config.settings.is_coordinated or not uses_etcd,
        uses_etcd=uses_etcd,
        uses_token=cluster is not None and not cluster.kubeconfig,
        reaches=store is None or process.prestop_on_metrics or bool(choices.prestop_port),
        is_sidecar=bool(application.urls) or config.settings.leader_scales,
        leader_scales=config.settings.leader_scales,
        needs_probe=bool(process.metrics_bind_address),
        has_ready_url=bool(application.ready),
        metrics_number=number,
        prestop_number=0 if choices.prestop_port else number,
        grace_s_min=config.grace_s_min,
        prometheus=document.prometheus,
    )


def require_load(config: ManifestInput, *, has_proxy: bool) -> None:
    """Raise `InvalidDocumentError` if the leader would scale on a load that no sidecar counts."""
    if config.settings.leader_scales and not (has_proxy or config.document.application.requests):
        reason = (
            "with `scaler: leader`, a sidecar must count the load; set this field, or pass "
            "--server, --proxy, or --metrics-url and --gauge to `replicas inject`."
        )
        raise config.origin.error(("application", "requests"), reason)


def read_selector(text: str, name: str) -> Document:
    if not text:
        return {}
    try:
        return selector_object(parse_selector(text))
    except (MalformedSelectorError, UnrepresentableError) as error:
        raise MissingOptionError(f"{name}: {error}") from error
