"""Volcano's Job."""

from collections.abc import Iterator, Sequence
from typing import ClassVar, Final

from springtide.wire.k8s.controllers.desired import Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field, When
from springtide.wire.k8s.controllers.kind import (
    Count,
    EndRule,
    GangRule,
    Precondition,
    RoleRule,
    Words,
    WorkloadKind,
)


class VolcanoJob(WorkloadKind, frozen=True):
    short_names: ClassVar[Words] = ("vcjob", "vj")
    controller_name = "Volcano's job controller"
    has_volcano_spec = True
    index_label = "volcano.sh/task-index"
    numbers_pod_names = True

    @property
    def typed_name(self) -> str:
        """Without its group, the name also means the built-in Job."""
        return f"job.{self.group}"

    def preconditions(self, root: Field, roles: Sequence[WorkloadRole]) -> Iterator[Precondition]:
        """As `waitDependsOnTaskMeetCondition`."""
        for task in root.select("spec.tasks.*"):
            for earlier in task.select("dependsOn.name.*"):
                yield task["name"].text(), earlier.text(), Milestone.READY


KINDS: Final = (
    VolcanoJob(
        group="batch.volcano.sh",
        kind="Job",
        versions=("v1alpha1",),
        roles=(
            RoleRule(
                "spec.tasks.*",
                name_path="name",
                counts=(Count("replicas", default=0),),
                gang_minimum="minAvailable",
                depends_on="dependsOn.name",
            ),
        ),
        gang=GangRule(when=(When("spec"),), minimum="spec.minAvailable"),
        name_labels=("volcano.sh/job-name",),
        role_labels=("volcano.sh/task-spec",),
        inherited=("schedulerName", "priorityClassName"),
        scheduler="volcano",
        operator="volcano-controllers?",
        end=EndRule(
            path="status.state.phase",
            succeeded=("Completed",),
            failed=("Failed", "Aborted", "Terminated"),
            time_path="status.state.lastTransitionTime",
        ),
        idle=(When("status.state.phase", ("Completing", "Aborting", "Terminating")),),
        is_batch=True,
    ),
)
