"""Grove's PodCliqueSet, whose scaling groups repeat the cliques that they name."""

from collections.abc import Mapping
from typing import ClassVar, Final

from springtide.wire.k8s.controllers.desired import Caveat
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.kind import Runtimes, Words, WorkloadKind

_GROUPS: Final = "spec.template.podCliqueScalingGroups.*"
_GROUP_LABEL: Final = "grove.io/podcliquescalinggroup"
_CLIQUE_LABEL: Final = "grove.io/podclique"


class PodCliqueSet(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = (_GROUPS, "cliqueNames", "minAvailable")

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """Give each clique its scaling `group`."""
        groups = {}
        for group in root.select(_GROUPS):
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

    def role_of(self, labels: Mapping[str, str]) -> str:
        """A PodClique is named after its set or scaling group, the replica, and the clique."""
        parent = labels.get(_GROUP_LABEL) or self.name_in(labels)
        return labels.get(_CLIQUE_LABEL, "").removeprefix(f"{parent}-").partition("-")[2]

    def refusal(self, name: str, root: Field) -> str:
        """Of its webhook's rules, only those on the number of pods are checked."""
        cliques, groups = root.select("spec.template.cliques.*"), root.select(_GROUPS)
        names = {clique["name"].text() for clique in cliques}
        for member in root.select(f"{_GROUPS}.cliqueNames.*"):
            if member.text() not in names:
                return f"{member.path}: no clique has this name; correct it"
        sizes = [(clique["spec"], clique["spec.replicas"].count(1) or 1) for clique in cliques]
        sizes += [(group, group["replicas"].count(1)) for group in groups]
        for part, replicas in sizes:
            if part["minAvailable"].count(1) > replicas:
                return f"{part.path}: minAvailable, by default 1, exceeds replicas; raise replicas"
        return ""
