"""The keys that a workload may have. Any other key makes an answer about the workload incomplete."""

from collections.abc import Iterator, Mapping

from msgspec import Struct

from springtide.wire.k8s.controllers.desired import Caveat, unknown_field
from springtide.wire.k8s.controllers.fields import Field, join


class Keys(Struct, frozen=True, forbid_unknown_fields=True):
    """One level of a spec: the keys that are `read`, and the `harmless` ones, which cannot matter.

    Nothing below these keys is checked, except that every pod spec checks its own fields. The keys
    in `below` lead to further levels that decide pods; `tasks.*` stands for each entry of `tasks`.
    A level that `is_pod_spec` passes all other keys on to the spec of its pods.
    """

    read: tuple[str, ...] = ()
    harmless: tuple[str, ...] = ()
    below: Mapping[str, Keys] = {}
    is_pod_spec: bool = False

    @property
    def names(self) -> set[str]:
        return {*self.read, *self.harmless, *(path.removesuffix(".*") for path in self.below)}

    def unknown_in(self, field: Field) -> Iterator[Caveat]:
        """Yield a caveat for each other key, at this level and below. Raises MalformedObjectError."""
        if not self.is_pod_spec:
            for key in sorted(field.mapping().keys() - self.names):
                yield unknown_field(join(field.path, key))
        for path, level in self.below.items():
            for child in field.select(path):
                yield from level.unknown_in(child)

    def others(self, field: Field) -> dict[str, object]:
        """Return the entries of a map that this level does not name."""
        names = self.names
        return {key: value for key, value in field.mapping().items() if key not in names}
