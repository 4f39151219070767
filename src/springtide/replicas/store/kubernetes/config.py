"""Settings of the Kubernetes store."""

from typing import Final

import msgspec

from springtide.base.labels import is_subdomain
from springtide.base.selectors import MalformedSelectorError, parse_selector
from springtide.edge.cluster import (
    CONFIG_MAPS,
    DEPLOYMENTS,
    PODS,
    STATEFUL_SETS,
    KubeconfigError,
    ObjectRef,
    WatchScope,
)
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.model.object_names import StoreObjectNames, store_object_names

STATEFUL_SET: Final = "StatefulSet"
PORT_MAX: Final = 65_535
_WORKLOADS: Final = {STATEFUL_SET: STATEFUL_SETS, "Deployment": DEPLOYMENTS}
_REQUIRED: Final = ("namespace", "pod", "workload")
_NAMED: Final = ("status_name", "records_name", "lock_name", "values_name")


class KubernetesStoreConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Identifies this pod and the workload's objects, all in one namespace.

    - `pod_uid` prevents writes to a recreated pod of the same name; read from the pod by default.
    - `container` is the member's container; by default all containers count.
    - `ordinals_start` is read from the StatefulSet by default.
    - Object names default to names derived from the workload.
    - `is_observing` selects a separate status and lock; records are shared.
    """

    namespace: str
    pod: str
    workload: str
    selector: str
    kind: str = STATEFUL_SET
    pod_uid: str = ""
    container: str = ""
    ordinals_start: int | None = None
    port: int = 0
    status_name: str = ""
    records_name: str = ""
    lock_name: str = ""
    values_name: str = ""
    is_observing: bool = False

    @property
    def names(self) -> StoreObjectNames:
        defaults = store_object_names(self.workload, is_observing=self.is_observing)
        return StoreObjectNames(
            status=self.status_name or defaults.status,
            records=self.records_name or defaults.records,
            lock=self.lock_name or defaults.lock,
            values=self.values_name or defaults.values,
        )

    @property
    def status(self) -> ObjectRef:
        return self._config_map(self.names.status)

    @property
    def records(self) -> ObjectRef:
        return self._config_map(self.names.records)

    @property
    def values(self) -> ObjectRef:
        return self._config_map(self.names.values)

    @property
    def own_pod(self) -> ObjectRef:
        return ObjectRef(resource=PODS, namespace=self.namespace, name=self.pod, uid=self.pod_uid)

    @property
    def owner(self) -> ObjectRef | None:
        """The workload, or None if its kind has no supported scale subresource."""
        resource = _WORKLOADS.get(self.kind)
        if resource is None:
            return None
        return ObjectRef(resource=resource, namespace=self.namespace, name=self.workload)

    @property
    def has_ordinals(self) -> bool:
        return self.kind == STATEFUL_SET

    @property
    def pods(self) -> WatchScope:
        return WatchScope(namespace=self.namespace, labels=self.selector)

    def named(self, name: str) -> WatchScope:
        """Return a scope for one object, as RBAC rules with `resourceNames` require."""
        return WatchScope(namespace=self.namespace, fields=f"metadata.name={name}")

    def _config_map(self, name: str) -> ObjectRef:
        return ObjectRef(resource=CONFIG_MAPS, namespace=self.namespace, name=name)


def validate_config(config: KubernetesStoreConfig) -> KubernetesStoreConfig:
    """Return the settings, or raise `KubeconfigError` for the first invalid field."""
    for field in _REQUIRED + _NAMED:
        name = getattr(config, field)
        if not name and field in _REQUIRED:
            raise _config_error(field, "a name is required.")
        if name and not is_subdomain(name):
            raise _config_error(
                field, f'"{name}" is not a valid object name; use a DNS subdomain name.'
            )
    if config.names.status == config.names.records:
        raise _config_error(
            "records_name", "the status ConfigMap has the same name; choose another."
        )
    if config.names.values in (config.names.status, config.names.records):
        raise _config_error("values_name", "another ConfigMap has the same name; choose another.")
    if not 0 <= config.port <= PORT_MAX:
        raise _config_error("port", f"{config.port} is not a valid port; use 0 to {PORT_MAX}.")
    if (config.ordinals_start or 0) < 0:
        raise _config_error(
            "ordinals_start", "must not be negative; use the StatefulSet's spec.ordinals.start."
        )
    _check_selector(config.selector)
    return config


def _check_selector(text: str) -> None:
    try:
        requirements = parse_selector(text).requirements
    except MalformedSelectorError as error:
        raise _config_error("selector", f"{error}; use the syntax of kubectl -l.") from error
    if not requirements:
        raise _config_error(
            "selector", "an empty selector matches every pod; use the workload's pod labels."
        )
    if any(requirement.key in (TARGET_LABEL, READY_LABEL) for requirement in requirements):
        raise _config_error(
            "selector",
            "the Target and Ready labels change at run time; remove them from the selector.",
        )


def _config_error(field: str, reason: str) -> KubeconfigError:
    return KubeconfigError(f"{field}: {reason}")
