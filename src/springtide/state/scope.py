"""Which unscheduled pods a report is about."""

import msgspec


class Scope(msgspec.Struct, frozen=True, kw_only=True):
    """The unscheduled pods of a `namespace` or of all, or else the pods and jobs that were named.

    `names` are `kind/namespace/name` in lower case. With `is_alone`, the pending pods of other
    namespaces do not even compete.
    """

    namespace: str = ""
    names: frozenset[str] = frozenset()
    is_alone: bool = False

    def covers(self, namespace: str) -> bool:
        """Return whether pods of this namespace may be in the scope. A name can select any."""
        return bool(self.names) or self.namespace in {"", namespace}

    def is_named(self, label: str) -> bool:
        return label.lower() in self.names
