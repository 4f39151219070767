"""What applying the manifest of a custom workload does, given its operator's rules."""

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.wire.k8s import api_fields, schema
from springtide.wire.k8s.controllers.apply import three_way_merge
from springtide.wire.k8s.controllers.desired import Caveat, DesiredState
from springtide.wire.k8s.controllers.missing import NOT_PLANNED, desired_state
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.controllers.template_changes import differs
from springtide.wire.k8s.decode_cache import decode_untyped
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey


class CustomUpdate:
    """Compares an applied object with the `stored` workloads. `pods` are its active pods."""

    def __init__(
        self,
        entry: WorkloadEntry,
        stored: Mapping[WorkloadKey, WorkloadEntry],
        pods: Sequence[Pod],
        runtimes: Sequence[schema.CustomResource],
    ) -> None:
        self._entry = entry
        self._stored = stored
        self._pods = pods
        self._runtimes = runtimes

    def apply(
        self, state: DesiredState, caveats: list[Caveat], rejections: dict[str, str]
    ) -> DesiredState:
        """Return the state that the manifest leads to; add to the `rejections` by label."""
        if errors := self._template_errors(state):
            rejections.setdefault(self._entry.key.label, errors)
        caveats += self._changed_roles(state)
        return state

    def _template_errors(self, state: DesiredState) -> str:
        """Check the pod templates, unless a runtime has a part in them."""
        if (row := WORKLOAD_KINDS.get(self._entry.key[:2])) is None or row.runtimes:
            return ""
        for role in state.roles:
            template = decode_untyped(role.raw)
            if errors := api_fields.field_errors(template, api_fields.POD_TEMPLATE, role.path):
                return errors
        return ""

    def _changed_roles(self, state: DesiredState) -> list[Caveat]:
        if not self._pods or (stored := self._stored.get(self._entry.key)) is None:
            return []
        # A service that is ready counts as idle, and then has no roles.
        before = replace(stored, workload=replace(stored.workload, status=schema.ABSENT))
        roles = desired_state(before, self._runtimes).roles
        old = {role.name: decode_untyped(role.raw) for role in roles}
        # A webhook restores the defaults that are lost when a list is replaced.
        return [
            Caveat(f"{role.path}.spec", NOT_PLANNED)
            for role in state.roles
            if (template := old.get(role.name))
            and differs(three_way_merge(template, None, decode_untyped(role.raw)), template)
        ]
