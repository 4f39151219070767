"""The autoscaler's status document, stored under the key `status` of a ConfigMap.

It has Cluster Autoscaler's layout. The fields `backoffs`, `pendingPods`, `upcoming`, `waitingFor` and
`unremovable` are additions.
"""

from typing import Annotated, Final

import msgspec
import yaml as pyyaml

from springtide.wire import yaml
from springtide.wire.errors import InvalidDocumentError

KEY: Final = "status"
_Seconds = Annotated[float, msgspec.Meta(ge=0, le=1e11)]


class _Section(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    pass


class StatusCondition(_Section, frozen=True, kw_only=True):
    """The health, scale-up or scale-down condition of the cluster or a group."""

    status: str = ""
    node_counts: dict[str, object] = {}
    cloud_provider_target: int | None = None
    min_size: int | None = None
    max_size: int | None = None
    backoff_info: dict[str, str] = {}
    upcoming: int = 0
    waiting_for: str = ""
    candidates: int = 0
    unremovable: dict[str, int] = {}
    last_probe_time: str | None = None
    last_transition_time: str | None = None


class ScopeStatus(_Section, frozen=True, kw_only=True):
    """The conditions of a node group or, without a name, of the cluster."""

    name: str = ""
    health: StatusCondition = StatusCondition()
    scale_up: StatusCondition = StatusCondition()
    scale_down: StatusCondition = StatusCondition()


class StoredBackoff(_Section, frozen=True, kw_only=True):
    """A backoff that the next leader resumes. `until` is in Unix seconds."""

    until: _Seconds
    seconds: _Seconds
    error_code: str
    error_message: str = ""


class PendingPods(_Section, frozen=True, kw_only=True):
    """Pods that no scale-up helps, with one of them as an example."""

    count: int
    example: str
    message: str


class AutoscalerStatus(_Section, frozen=True, kw_only=True):
    """The whole document. `message` explains why the autoscaler is paused."""

    time: str = ""
    autoscaler_status: str = ""
    message: str = ""
    cluster_wide: ScopeStatus = ScopeStatus()
    node_groups: tuple[ScopeStatus, ...] = ()
    backoffs: dict[str, StoredBackoff] = {}
    pending_pods: tuple[PendingPods, ...] = ()


def encode_status(status: AutoscalerStatus) -> str:
    """Return the document as YAML."""
    dumper = getattr(pyyaml, "CSafeDumper", pyyaml.SafeDumper)
    return pyyaml.dump(msgspec.to_builtins(status), Dumper=dumper, sort_keys=False)


def decode_status(text: str, source: str) -> AutoscalerStatus:
    """Read our document or that of Cluster Autoscaler 1.30 or later. Raises `DocumentError`."""
    documents = yaml.load_documents(text.encode(), source)
    try:
        return msgspec.convert(documents[0].value if documents else None, AutoscalerStatus)
    except msgspec.ValidationError as error:
        reason = f"this is not an autoscaler status ({error}); check the name of the ConfigMap."
        raise InvalidDocumentError(source, line=0, field=f"data.{KEY}", reason=reason) from error
