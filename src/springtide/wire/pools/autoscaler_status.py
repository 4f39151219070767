"""Reads the cluster-autoscaler-status ConfigMap, in its YAML format and its older text format."""

import re
from typing import Final

from springtide.wire import strict, yaml
from springtide.wire.errors import MalformedDocumentError
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import Schema, Size, with_cause
from springtide.wire.validation import without_nulls

_FIELD: Final = ("data", "status")
_REMEDY: Final = "export the ConfigMap again with kubectl get -o yaml."
_TEXT_NAME: Final = re.compile(r"^[ \t]*Name:[ \t]+(.*\S)", re.MULTILINE)
_TEXT_SIZES: Final = re.compile(r"Target=(\d{1,10}) \(minSize=(\d{1,10}), maxSize=(\d{1,10})\)")
_TEXT_SCALE_UP: Final = re.compile(r"ScaleUp:\s+(\w+)")
_TEXT_UNHEALTHY: Final = re.compile(r"Health:\s+Unhealthy")
_POOL_NAMES: Final = (
    r"eks-(.+)-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}",
    r"eksctl-.+?-nodegroup-(.+)-NodeGroup-\w+",
    r"aks-(\w+)-\d+-vmss",
    r"([^./]+)\.[^/]+",  # kOps: <instance group>.<cluster>
)


class _Health(Schema, frozen=True):
    cloud_provider_target: Size
    min_size: Size
    max_size: Size
    status: str = ""


class _Backoff(Schema, frozen=True):
    error_code: str = ""
    error_message: str = ""


class _ScaleUp(Schema, frozen=True):
    status: str = ""
    backoff_info: _Backoff = _Backoff()


class GroupStatus(Schema, frozen=True):
    """One node group, under the name that the cloud provider gives it."""

    name: str
    health: _Health
    scale_up: _ScaleUp = _ScaleUp()

    @property
    def blocked_by(self) -> str:
        """Return why the autoscaler does not scale the group up, or an empty string."""
        subject, info = (
            f"the autoscaler reports {self.name.rpartition('/')[2]}",
            self.scale_up.backoff_info,
        )
        if self.scale_up.status == "Backoff":
            return with_cause(f"{subject} in backoff", info.error_code, info.error_message)
        is_unhealthy = "Unhealthy" in {self.health.status, self.scale_up.status}
        return f"{subject} as unhealthy" if is_unhealthy else ""

    @property
    def pool_name(self) -> str:
        return pool_name_in(self.name)

    @property
    def node_prefix(self) -> str | None:
        """Return the base name of the nodes, if this is a GCE managed instance group."""
        _, separator, name = self.name.rpartition("/instanceGroups/")
        return name.removesuffix("-grp") if separator else None


def pool_name_in(name: str) -> str:
    """Return the pool name that is embedded in the name of a scaling group."""
    matches = (re.fullmatch(pattern, name) for pattern in _POOL_NAMES)
    return next((match[1] for match in matches if match), name)


class _Status(Schema, frozen=True):
    autoscaler_status: str
    node_groups: tuple[GroupStatus, ...] = ()


class _Data(Schema, frozen=True):
    status: str


class _ConfigMap(Schema, frozen=True):
    data: _Data


def read_status(value: object, origin: Origin) -> tuple[GroupStatus, ...]:
    """Return the node groups in the ConfigMap, or raise InvalidDocumentError."""
    text = strict.read(value, _ConfigMap, origin=origin).data.status
    if text.lstrip().startswith("Cluster-autoscaler status at"):
        parts = _TEXT_NAME.split(text)
        sections = zip(parts[1::2], parts[2::2], strict=True)
        return tuple(_from_text(name, section, origin) for name, section in sections)
    try:
        documents = yaml.load_documents(text.encode(), origin.label)
    except MalformedDocumentError as error:
        raise origin.error(_FIELD, f"line {error.line} is not valid YAML; {_REMEDY}") from error
    content = without_nulls(documents[0].value) if documents else {}
    return strict.read(content, _Status, origin=origin).node_groups


def _from_text(name: str, section: str, origin: Origin) -> GroupStatus:
    sizes, scale_up = _TEXT_SIZES.search(section), _TEXT_SCALE_UP.search(section)
    if sizes is None:
        raise origin.error(_FIELD, f"node group {name} has no minSize and maxSize; {_REMEDY}")
    target, min_size, max_size = map(int, sizes.groups())
    health = _Health(
        target, min_size, max_size, "Unhealthy" if _TEXT_UNHEALTHY.search(section) else ""
    )
    return GroupStatus(name, health, _ScaleUp(scale_up[1] if scale_up else ""))
