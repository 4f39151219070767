"""Typed records of a command's options, with one record for each group that commands share."""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Self

import msgspec

from springtide.model.device_model import DeviceModelOption

if TYPE_CHECKING:
    from springtide.base.verbosity import VerboseLogger
    from springtide.edge.kube import ConnectionOptions
    from springtide.state.registry import PlacementPolicies


class Flags(msgspec.Struct, frozen=True):
    """Fields named after click parameters.

    A field that is itself `Flags` groups several. Give a default to an option that only some of a
    group's commands have.
    """

    @classmethod
    def from_options(cls, options: Mapping[str, Any]) -> Self:
        """Build the record from a command's keyword arguments, all of which need a field."""
        remaining = dict(options)
        flags = cls._take(remaining)
        assert not remaining, f"{cls.__name__} has no field for {', '.join(remaining)}"
        return flags

    @classmethod
    def _take(cls, options: dict[str, Any]) -> Self:
        values = {}
        for field in msgspec.structs.fields(cls):
            if isinstance(field.type, type) and issubclass(field.type, Flags):
                values[field.name] = field.type._take(options)  # noqa: SLF001
            elif field.name in options:
                values[field.name] = options.pop(field.name)
        return cls(**values)


class PolicyFlags(Flags, frozen=True):
    """The values of `policy_options`."""

    node_policy: str
    device_policy: str
    strict_hami: bool
    device_model: DeviceModelOption

    def to_policies(self) -> PlacementPolicies:
        from springtide.state.registry import PlacementPolicies  # noqa: PLC0415 - slow to import

        return PlacementPolicies(
            node=self.node_policy,
            device=self.device_policy,
            is_strict=self.strict_hami,
            device_model=self.device_model,
        )


class ConnectionFlags(Flags, frozen=True):
    """The values of `connection_options` and `request_timeout_option`."""

    kubeconfig: str
    context: str
    verbosity: int
    request_timeout: float = 30.0

    def to_options(self, logger: Callable[[int], VerboseLogger]) -> ConnectionOptions:
        """Return the options, with the log that `logger` makes for the verbosity."""
        from springtide.edge.kube import ConnectionOptions  # noqa: PLC0415 - slow to import

        return ConnectionOptions(
            kubeconfig=self.kubeconfig,
            context=self.context,
            timeout_s=self.request_timeout,
            log=logger(self.verbosity),
        )
