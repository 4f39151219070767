"""What other code can ask of a workload kind. `table.yaml` has a row for each kind.

Paths are written as in error messages. `*` selects every entry of a list or map, `[name=main]` the
entry of that name, and a leading `$` the whole object.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from enum import Enum
from typing import Any, ClassVar, Final, Literal, Protocol

from msgspec import Struct

from springtide.model.pod import ALL_PEERS, Owner, Pod
from springtide.wire.k8s.controllers.desired import Caveat, DesiredState, Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field, When
from springtide.wire.k8s.controllers.keys import Keys
from springtide.wire.k8s.workloads import WorkloadKey

COMPLETION_INDEX: Final = "batch.kubernetes.io/job-completion-index"
"""The annotation by which the pods of an Indexed Job are known."""
ANY_ROLE: Final = "*"
WORKER: Final = "-worker"
PLACEMENT_FIELDS: Final = frozenset(
    {"labels", "annotations", "nodeSelector", "tolerations", "schedulingGates"}
)
"""The fields of a pod template into which Kueue writes its assignment."""

Words = tuple[str, ...]
Precondition = tuple[str, str, Milestone]
"""A role, the one that it waits for, and what that has to reach."""
Runtimes = Mapping[tuple[str, str], Field]
"""The specs of the runtimes that a workload may use, by kind and name. Each includes any `status`."""


class Count(Struct, frozen=True, forbid_unknown_fields=True):
    """A number in a role's entry, clamped by the fields `at_least` and `at_most`.

    If there are `parts`, it is the sum of their `replicas` instead.
    With `has_waves`, `at_most` pods run in all, and further ones start as earlier ones succeed.
    """

    path: str
    default: int | Count = 1
    divisor: str = ""
    parts: str = ""
    at_least: str = ""
    at_most: str = ""
    minus: int = 0
    has_waves: bool = False


class RoleRule(Struct, frozen=True, forbid_unknown_fields=True):
    """Pods that share a template. The other paths are relative to each entry at `path`.

    A role is named by its field `name_path`, else by `name`, else by its key in a map, and then the
    `suffix`. Its size is the product of `counts`. `pod` is the pattern of its template, and `claims`
    that of its claim templates.
    The operator gives its pods the `added_labels`; an empty value stands for a hash of their job.
    `own_labels` differ among its pods, as does the `claim_suffix`; see `WorkloadRole.fill`. Without
    that suffix, claims keep their names, and only the volumes that name them mount them.
    The field `depends_on` names the roles that must run before it is created.
    """

    path: str
    name: str | None = None
    name_path: str = ""
    suffix: str = ""
    pod: Any = "$(template)"
    claims: Any = None
    counts: tuple[Count, ...] = ()
    only_if: When | None = None
    unless: When | None = None
    gang_minimum: str = ""
    depends_on: str = ""
    joins_gang: bool = True
    label_value: str | None = None
    added_labels: tuple[tuple[str, str], ...] = ()
    own_labels: tuple[tuple[str, str], ...] = ()
    claim_suffix: str = ""


class Gap(Struct, frozen=True, forbid_unknown_fields=True):
    """If the field is set, the workload has pods or needs that cannot be told from the input."""

    path: str
    message: str


class Refusal(Struct, frozen=True, forbid_unknown_fields=True):
    """The operator creates no pods if an entry at `path` passes all tests in `when`."""

    path: str
    when: tuple[When, ...]
    message: str


class GangRule(Struct, frozen=True, forbid_unknown_fields=True):
    """Pods start together if they use a gang scheduler or a test in `when` passes.

    `minimum` defaults to all pods. With `replicas`, each replica is a gang of its own, and a pod
    names it in `replica_label`. If a test in `staged` passes, some roles are created only once others
    run; if one in `sequential` passes, once others have ended. Without `has_pod_groups`, the
    operator creates none, so only `gang run` forms the gang.
    """

    when: tuple[When, ...] = ()
    minimum: str = ""
    replicas: str = ""
    replica_label: str = ""
    staged: tuple[When, ...] = ()
    has_pod_groups: bool = True
    sequential: tuple[When, ...] = ()


class EndRule(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The final values of the state at `path`, which has its `reason` and `message` beside it."""

    path: str
    succeeded: tuple[str, ...]
    failed: tuple[str, ...]
    time_path: str = ""


class Ending(Struct, frozen=True, kw_only=True):
    """`how` follows "It has". `time` may be empty. Only a failure has a `reason` and `message`."""

    how: str
    time: str
    reason: str = ""
    message: str = ""

    @property
    def has_failed(self) -> bool:
        return bool(self.reason)


class Cleanup(Struct, frozen=True):
    """Running pods are removed `delay_s` after the job's end; if never, `setting` changes that."""

    delay_s: float
    setting: str = ""


class Phase(Enum):
    """What an operator says of the current generation of a job that has not ended."""

    STARTING = "Starting"
    """It does not work yet, even if its pods are ready."""
    RUNNING = "Running"
    """It works, even if some pods are not ready."""
    FAILING = "Failing"
    """It has a failure that may still pass."""
    FAILED = "Failed"
    """The operator has given up on it."""


class OperatorStatus(Struct, frozen=True, kw_only=True):
    """`reason` is short and stable. `message` has the operator's own words, and `time` since when."""

    phase: Phase
    reason: str
    message: str = ""
    time: str = ""


UNSEEN: Final = OperatorStatus(phase=Phase.STARTING, reason="status of an earlier generation")


class ChildSpec(Struct, frozen=True, kw_only=True):
    """The built-in workload that an operator creates for a role. `error` is its own objection."""

    pod: Field
    spec: Field = Field(None)
    error: str = ""


class PeerGroup(Struct, frozen=True):
    """Pods of which none works until `minimum` of them run. `name` tells a job's groups apart."""

    pods: Sequence[Pod]
    minimum: int = ALL_PEERS
    name: str = ""


class Update(Protocol):
    """A manifest beside the stored object, which has these active `pods`."""

    key: WorkloadKey
    new: Field
    old: Field
    pods: Sequence[Pod]
    doubts: list[Caveat]

    def changes(self, path: str, ignored: AbstractSet[str]) -> bool:
        """Return whether the manifest sets a new value. One that it may remove becomes a doubt."""

    def drops(self, path: str, ignored: AbstractSet[str]) -> bool:
        """Return whether kubectl would remove a stored value that no CRD restores."""

    def roles_of(self, key: WorkloadKey) -> tuple[WorkloadRole, ...]:
        """Return the roles of a stored workload, if the applied one has pods."""


class WorkloadKind(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A kind's row, and the rules of an operator that does nothing special.

    The fields say where things are, and snapshots keep their words. A subclass overrides methods for
    what fields cannot say. `root` is the whole object; reading it may raise MalformedObjectError.
    """

    group: str
    kind: str
    versions: tuple[str, ...] = ("v1",)
    # The operator, and the version of its source from which the row was read.
    source: str = ""
    # The module and the subclass in `operators` with what the fields cannot say.
    rules: str = ""
    # Whether a live cluster is asked for it; see `ApiKind`.
    listing: Literal["queued", "report", "never"] = "queued"
    # The keys of its spec, and of the specs of its `runtimes`.
    keys: Keys = Keys()
    runtime_keys: Keys = Keys()
    roles: tuple[RoleRule, ...] = ()
    gang: GangRule | None = None
    # The labels in which the controller writes the workload's name and a pod's role.
    name_labels: tuple[str, ...] = ()
    role_labels: tuple[str, ...] = ()
    # The label and value that its pods also have, if other programs use the same name label.
    mark: tuple[str, str] | None = None
    # The labels that number the pods of a group. The role of all but the first ends in `-worker`.
    rank_labels: tuple[str, ...] = ()
    # Instead of those, the label and value that only the first pod of a group has.
    leader_label: tuple[str, str] | None = None
    # The beginnings of further labels that its operator gives the pods.
    other_labels: tuple[str, ...] = ()
    # The kinds of the objects that hold its templates: namespaced, then any cluster-scoped one.
    runtimes: tuple[str, ...] = ()
    runtime_versions: tuple[str, ...] = ("v1alpha1",)
    # The namespace whose runtimes all others may use.
    runtime_namespace: str = ""
    # Pod spec fields that default to the workload's spec field of the same name.
    inherited: tuple[str, ...] = ()
    scheduler: str = ""
    suspend: str = "spec.suspend"
    # For a kind that ends by a state, and not by a condition such as Complete or Failed.
    end: EndRule | None = None
    # Other states, and true conditions, in which the controller creates no further pods.
    idle: tuple[When, ...] = ()
    idle_conditions: tuple[str, ...] = ()
    # States in which the operator has yet to start the work on pods that it has created.
    starting: tuple[When, ...] = ()
    # The names of the operator's own pods, as an expression, unless they are named after the kind.
    operator: str = ""
    # Finished pods are not replaced.
    is_batch: bool = False
    # Once it runs, its child objects (which may be autoscaled) decide the number of pods.
    delegates: bool = False
    # Placement constraints that are not modelled.
    unsupported: tuple[When, ...] = ()
    gaps: tuple[Gap, ...] = ()
    refusals: tuple[Refusal, ...] = ()
    # The condition that is false until all its parts work.
    ready_condition: str = ""

    short_names: Words = ()
    # What answers call its controller, if not "the KIND operator".
    controller_name: str = ""
    # Its maps whose keys are the user's names.
    name_maps: Words = ()

    # It runs until it is deleted, and may be scaled to zero.
    is_service: bool = False
    # Its pods may end one after the other, and so make room for the rest.
    runs_in_turns: bool = False
    # Its own conditions that stay true once it has had its pods.
    has_run_conditions: Words = ()
    # Autoscalers can set its `spec.replicas`.
    is_scalable: bool = False
    # Its CRD accepts any field in a pod template.
    has_free_templates: bool = False
    # Its operator adds no volume or name to a template.
    has_complete_templates: bool = False
    # Once resolved, it has its network topology where a Volcano Job has it.
    has_volcano_spec: bool = False

    # The label that tells the pods of this service's cluster from those of a job's.
    service_label: str = ""
    # The label or annotation with a pod's number within its role.
    index_label: str = ""
    # Without that, the number ends the name of a pod that has its role in an annotation.
    numbers_pod_names: bool = False
    # The roles whose pods take the first ranks.
    leading_roles: Words = ()
    # The operator defines what the values of the first of `role_labels` mean, and not the user.
    has_fixed_roles: bool = False
    # Losing a pod restarts or fails others, unless the annotation says that its group has size 1.
    restarts_together: bool = False
    group_size_annotation: str = ""
    # The label by which an exclusive topology becomes anti-affinity, and a word for what it names.
    exclusive_unit: tuple[str, str] = ("", "")

    # Child objects own its pods, which name it in the first of `name_labels`.
    owns_indirectly: bool = False
    # That label is a child's, so it does not prove that a workload of this kind exists.
    borrows_labels: bool = False
    # The kinds of its own children that own pods.
    pod_owners: Words = ()
    # The built-in kind of which its operator creates objects for some roles.
    child_kind: str = ""
    # The kinds of the children for which `parent_name` has an answer.
    named_children: Words = ()
    # The kind of the cluster that it creates for its work, or selects.
    cluster_kind: str = ""

    # The gang scheduler watches it, to know what an eviction does to it.
    has_eviction_terms: bool = False
    # Its operator counts an evicted pod as failed or succeeded, unless the job is suspended.
    is_saved_by_suspension: bool = False
    # The field with the seconds after which it fails, even if its pods are pending.
    deadline: str = ""

    # The fields of its spec that cannot change.
    immutable: Words = ()
    # The label in which the old and the new pods of a rollout differ.
    revision_label: str = ""
    # Each role has Deployments of its own instead, whose pods differ in their hashes.
    rolls_each_role: bool = False
    # The condition that is true during a rollout.
    updating_condition: str = ""
    # Its operator writes `status.observedGeneration` for every new spec.
    reports_generation: bool = False
    # For a rollout that needs the `{room}` of the old pods: a sentence of its own, and the remedy.
    rollout_problem: str = ""
    rollout_remedy: str = ""

    # Kueue has an integration for it. Otherwise it manages the pods one by one.
    has_kueue_integration: bool = False
    # That integration gates the pods, and admits each leader with its workers.
    is_queued_by_group: bool = False
    # Where the labels of its Jobs are, if Kueue manages those while the integration is off.
    kueue_job_labels: str = ""
    # Where it names a PriorityClass for Kueue.
    kueue_priority_class: str = ""
    # The init containers that its operator adds, which Kueue does not count.
    added_init_containers: Words = ()

    # What the methods read: paths and enumerated values, names, and phrases in messages.
    snapshot_paths: ClassVar[Words] = ()
    snapshot_names: ClassVar[Words] = ()
    snapshot_phrases: ClassVar[Words] = ()

    @property
    def typed_name(self) -> str:
        """Return what its `short_names` stand for."""
        return self.kind.lower()

    @property
    def can_end(self) -> bool:
        return self.is_batch or self.end is not None

    def is_idle(self, root: Field) -> bool:
        """Return whether the operator creates no further pods."""
        if self.end and root[self.end.path].value in self.end.succeeded + self.end.failed:
            return True
        return any(map(root.passes, self.idle)) or any(
            condition["type"].value in self.idle_conditions and condition["status"].value == "True"
            for condition in root.select("status.conditions.*")
        )

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """Return the object with what its operator adds before it creates pods."""
        return root

    def needs_roles(self, root: Field) -> bool:
        """Return whether the object is malformed without a pod template."""
        return True

    def queue(self, root: Field) -> str:
        """Return the queue of its PodGroup, or ''."""
        return root["spec.queue"].text()

    def claim_templates(self, root: Field, template: Field) -> Sequence[Field]:
        """Return the templates of the claims that the pods of this `template` get."""
        return ()

    def preconditions(self, root: Field, roles: Sequence[WorkloadRole]) -> Iterator[Precondition]:
        """Yield which roles wait for which others before their pods are created."""
        yield from ()

    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """Yield those of a job's pods that are known to work only together.

        `root` is absent if the input has only the pods.
        """
        yield from ()

    def name_in(self, labels: Mapping[str, str]) -> str:
        """Return the name of the workload of this kind that a pod's or child's labels give, or ''."""
        if self.mark and labels.get(self.mark[0]) != self.mark[1]:
            return ""
        return labels.get(self.name_labels[0], "") if self.name_labels else ""

    def role_of(self, labels: Mapping[str, str]) -> str:
        """Return the `label_value` of the role of a pod or a child with these labels, or ''."""
        for key in self.role_labels:
            if key in labels:
                is_worker = any(labels.get(rank, "0") != "0" for rank in self.rank_labels)
                if self.leader_label:
                    is_worker = self.leader_label[0] not in labels
                return labels[key].lower() + (WORKER if is_worker else "")
        return ""

    def unstarted_part(self, root: Field, unstaffed: Container[str], jobs: Counter[str]) -> str:
        """Name a Job that is still to come, given the roles that lack pods and the Jobs by role."""
        return ""

    def parent_name(self, child: Owner) -> str:
        """Return the name of the workload that would give one of `named_children` its name, or ''."""
        return ""

    def selected_cluster(self, root: Field) -> str:
        """Return the name of the existing cluster that it runs on, or ''."""
        return ""

    def created_cluster(self, root: Field) -> str:
        """Return the name of the cluster that it has created for itself, or ''."""
        return ""

    def eviction_endings(self, root: Field) -> Mapping[str, str]:
        """Return why an evicted pod may end the job, with the remedy, by role or for `ANY_ROLE`."""
        return {}

    def restarts_failed_jobs(self, root: Field) -> bool:
        """Return whether it starts again after an eviction has failed one of its Jobs."""
        return False

    def can_suspend(self, root: Field) -> bool:
        """Return whether its operator would now accept `suspend`, and remove the pods."""
        return self.is_saved_by_suspension

    def has_stopped(self, root: Field) -> bool:
        """Return whether its operator has acted on `suspend`."""
        return find_condition(root, "Suspended")["status"].text() == "True"

    def refusal(self, name: str, root: Field) -> str:
        """Return why the operator creates no pods for a stored object, with the remedy, or ''."""
        for rule in self.refusals:
            for entry in root.select(rule.path):
                if all(map(entry.passes, rule.when)):
                    return f"{entry.path}: {rule.message}"
        return ""

    def likely_refusal(self, name: str, root: Field) -> Caveat | None:
        """Return a refusal that depends on something that cannot be known in advance."""
        return None

    def child_spec(
        self, name: str, root: Field, role: WorkloadRole, pod: Field
    ) -> ChildSpec | None:
        """Return the child that gets a role's `pod` spec, to be checked like a manifest."""
        return None

    def denied_change(self, update: Update, state: DesiredState) -> str:
        """Return which change of a stored object its CRD or webhook denies, or ''."""
        return self._immutable_change(update, frozenset())

    def _immutable_change(self, update: Update, mutable: AbstractSet[str]) -> str:
        for field in self.immutable:
            if update.changes(f"spec.{field}", mutable):
                return f"spec.{field}: this cannot change in a stored {self.kind}; delete it first"
        return ""

    def ignored_change(self, update: Update, state: DesiredState) -> str:
        """Return which change of a running workload is stored and not carried out, or ''."""
        return ""

    def has_autoscaled_child(self, root: Field) -> bool:
        """Return whether an autoscaler sizes its child, so that its own numbers no longer count."""
        return False

    def kueue_refusal(self, root: Field) -> tuple[str, str] | None:
        """Return what Kueue's webhook rejects in a manifest, and the remedy."""
        return None

    def kueue_role_order(self, roles: Sequence[str]) -> Sequence[str] | None:
        """Return the order in which Kueue looks for a priority, if it is not that of the pods."""
        return None

    def rolls_pods(self, root: Field) -> bool:
        """Return whether the operator replaces the pods when their template changes."""
        return bool(self.revision_label) or self.rolls_each_role

    def status(self, root: Field, generation: int) -> OperatorStatus | None:
        """Return what its status says beyond its pods. `generation` is 0 if the input lacks it."""
        if self.reports_generation and observed_generation(root, generation) < generation:
            return UNSEEN
        ready = find_condition(root, self.ready_condition)
        if ready["status"].value in ("False", "Unknown") and not self.is_idle(root):
            return condition_status(Phase.STARTING, ready)
        return None

    def ending(self, root: Field) -> Ending | None:
        """Return how it has ended according to its state. Conditions are read for all kinds alike."""
        if self.end is None:
            return None
        state, time = root[self.end.path].text(), root[self.end.time_path].text()
        if state in self.end.failed:
            parent = root[self.end.path.rpartition(".")[0]]
            reason = parent["reason"].text() or state
            return Ending(how="failed", time=time, reason=reason, message=parent["message"].text())
        if state in self.end.succeeded:
            return Ending(how="succeeded", time=time)
        return None

    def cleanup(self, root: Field) -> Cleanup | None:
        """Return what becomes of the pods after its end, or None if they may still work."""
        return Cleanup(0)


def stated_minimum(pods: Iterable[Pod]) -> int | None:
    """Return the lowest number of pods that the launcher of one of these waits for, if any says."""
    stated = {pod.peers_min for pod in pods if pod.peers_min is not None}
    return min(stated - {ALL_PEERS}, default=ALL_PEERS) if stated else None


def pods_by(pods: Iterable[Pod], key: Callable[[Pod], str]) -> dict[str, list[Pod]]:
    """Return the pods by their key, without those for which it is empty."""
    groups = defaultdict(list)
    for pod in pods:
        if name := key(pod):
            groups[name].append(pod)
    return groups


def owner_name(pod: Pod) -> str:
    return pod.owner.name if pod.owner else ""


def observed_generation(root: Field, default: int) -> int:
    return root["status.observedGeneration"].count(default)


def find_condition(root: Field, name: str) -> Field:
    """Return the condition of this type, which may be absent."""
    for condition in root.select("status.conditions.*"):
        if condition["type"].value == name:
            return condition
    return Field(None)


def own_words(parent: Field) -> str:
    """Join the `reason` and the `message` below a field."""
    return ": ".join(filter(None, (parent["reason"].text(), parent["message"].text())))


def condition_status(phase: Phase, condition: Field) -> OperatorStatus:
    return OperatorStatus(
        phase=phase,
        reason=f"{condition['type'].text()}={condition['status'].text()}",
        message=own_words(condition),
        time=condition["lastTransitionTime"].text(),
    )
