"""The `--cloud-config` files of the providers."""

from typing import Annotated

import msgspec

from springtide.wire.config.sections import Strict


class GrpcConfig(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Cluster Autoscaler's file for externalgrpc. `cert`, `key` and `cacert` are PEM file paths."""

    address: str
    cert: str = ""
    key: str = ""
    cacert: str = ""
    grpc_timeout: str = "5s"


class KwokFaults(Strict, frozen=True, kw_only=True):
    """Simulated faults of one group. Its nodes register `profile` instead of the planned one.

    With `stock`, it sells out at that size.
    """

    registration_delay: str = ""
    profile: str = ""
    out_of_stock: bool = False
    stock: Annotated[int, msgspec.Meta(ge=0)] | None = None


class KwokConfig(Strict, frozen=True):
    """How long the simulated device plugins take to start, and faults by group name."""

    registration_delay: str = "2s"
    groups: dict[str, KwokFaults] = msgspec.field(default_factory=dict)


class PlaceholderConfig(Strict, frozen=True):
    """The variable parts of a placeholder pod. The default `namespace` is the autoscaler's.

    `owner_cluster_role` names the ClusterRole with which the pods are deleted. The autoscaler's
    Deployment cannot own a pod of another namespace.
    """

    image: str = "registry.k8s.io/pause:3.10"
    priority_class_name: str = ""
    namespace: str = ""
    owner_cluster_role: str = ""
    run_as_user: Annotated[int, msgspec.Meta(ge=1, lt=2**31)] | None = 65535
    image_pull_secrets: tuple[str, ...] = ()
    labels: dict[str, str] = msgspec.field(default_factory=dict)
