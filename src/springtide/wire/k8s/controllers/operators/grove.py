"""Grove's PodCliqueSet, whose scaling groups repeat the cliques that they name."""

from typing import ClassVar

from springtide.wire.k8s.controllers.desired import Caveat
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.kind import Runtimes, Words, WorkloadKind


class PodCliqueSet(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = ("podCliqueScalingGroups.cliqueNames",)

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """Give each clique its scaling `group`."""
        groups = {}
        for group in root.select("spec.template.podCliqueScalingGroups.*"):
            for name in group.select("cliqueNames.*"):
                groups[name.text()] = group.mapping() | {"replicas": group["replicas"].count(1)}
        cliques = []
        for clique in root.select("spec.template.cliques.*"):
            # As `defaultPodCliqueTemplateSpecs`, which also replaces a zero.
            spec = {"replicas": clique["spec.replicas"].count(1) or 1}
            cliques.append(
                merge(clique.value, {"group": groups.get(clique["name"].text()), "spec": spec})
            )
        return Field(merge(root.value, nest("spec.template.cliques", cliques)))
