"""Custom workload kinds: where their pod templates are, how many pods they run, and their gang rule.

Adding a row makes a kind readable from files and from a live cluster. Paths are written as in error
messages; `*` selects every entry of a list or map.
"""

from typing import Final

from msgspec import Struct

COMPLETION_INDEX: Final = "batch.kubernetes.io/job-completion-index"
"""The annotation by which the pods of an Indexed Job are known."""


class When(Struct, frozen=True):
    """A test that a field is set, or has one of `values`; None matches an omitted last field."""

    path: str
    values: tuple[str | None, ...] = ()


class Count(Struct, frozen=True):
    """A number in a role's entry, clamped by the fields `at_least` and `at_most`.

    With `has_waves`, `at_most` pods run in all, and further ones start as earlier ones succeed.
    """

    path: str
    default: int = 1
    at_least: str = ""
    at_most: str = ""
    minus: int = 0
    has_waves: bool = False


class RoleRule(Struct, frozen=True):
    """Pods that share a template. The other paths are relative to each entry at `path`.

    A role is named by its field `name_path`, else by `name`, else by its key in a map. Its size is
    the product of `counts`. The first of `templates` that exists is used, else `default_template`.
    The operator gives its pods the `added_labels`; an empty value stands for a hash of their job.
    `own_labels` differ among its pods, as does the `claim_suffix`; see `WorkloadRole.fill`.
    The field `depends_on` names the roles that must run before it is created.
    """

    path: str
    name: str = ""
    name_path: str = ""
    templates: tuple[str, ...] = ("template",)
    default_template: object = None
    counts: tuple[Count, ...] = ()
    only_if: When | None = None
    unless: When | None = None
    gang_minimum: str = ""
    depends_on: str = ""
    joins_gang: bool = True
    label_value: str | None = None
    added_labels: tuple[tuple[str, str], ...] = ()
    own_labels: tuple[tuple[str, str], ...] = ()
    claim_suffix: str = "{name}"


class GangRule(Struct, frozen=True):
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


class WorkloadKind(Struct, frozen=True, kw_only=True):
    """One row of the table."""

    group: str
    kind: str
    versions: tuple[str, ...] = ("v1",)
    roles: tuple[RoleRule, ...] = ()
    gang: GangRule | None = None
    # The labels in which the controller writes the workload's name and a pod's role.
    name_labels: tuple[str, ...] = ()
    role_labels: tuple[str, ...] = ()
    # The kinds of the objects that hold its templates: namespaced, then cluster-scoped.
    runtimes: tuple[str, ...] = ()
    # Pod spec fields that default to the workload's spec field of the same name.
    inherited: tuple[str, ...] = ()
    scheduler: str = ""
    suspend: str = "spec.suspend"
    # States and true conditions in which the controller creates no further pods.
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


_REPLICAS: Final = Count("replicas")
_RAY_STARTING: Final = When("status.jobDeploymentStatus", ("Initializing",))
_RAY_NODE: Final = ("ray.io/is-ray-node", "yes")
RAY_WAITER: Final = "wait-gcs-ready"


def _training_job(
    kind: str,
    field: str,
    *,
    group: str = "kubeflow.org",
    versions: tuple[str, ...] = ("v1",),
    more_name_labels: tuple[str, ...] = (),
) -> WorkloadKind:
    """Return the row of a kind that is built on Kubeflow's common job API."""
    policy = "spec.runPolicy.schedulingPolicy"
    return WorkloadKind(
        group=group,
        kind=kind,
        versions=versions,
        roles=(RoleRule(f"spec.{field}.*", counts=(_REPLICAS,)),),
        gang=GangRule(
            when=(When(policy),),
            minimum=f"{policy}.minAvailable",
            staged=(When("spec.launcherCreationPolicy", ("WaitForWorkersReady",)),),
        ),
        name_labels=("training.kubeflow.org/job-name", *more_name_labels),
        role_labels=("training.kubeflow.org/replica-type", "training.kubeflow.org/job-role"),
        inherited=("schedulerName",),
        suspend="spec.runPolicy.suspend",
        idle_conditions=("Succeeded", "Failed"),
        operator="training-operator|mpi-operator" if group == "kubeflow.org" else "",
        is_batch=True,
    )


def _ray(kind: str, cluster: str, *more: RoleRule, idle: tuple[When, ...] = ()) -> WorkloadKind:
    """Return the row of a kind that has the spec of a Ray cluster at `cluster`."""
    replicas = Count("replicas", default=0, at_least="minReplicas", at_most="maxReplicas")
    shared = (_RAY_NODE,) if kind == "RayCluster" else (_RAY_NODE, ("ray.io/cluster", ""))
    workers = RoleRule(
        f"{cluster}.workerGroupSpecs.*",
        name_path="groupName",
        counts=(replicas, Count("numOfHosts")),
        unless=When("suspend"),
        gang_minimum="gangMinimum",  # Set by `ray.resolve`.
        added_labels=(("ray.io/node-type", "worker"), *shared),
        own_labels=(
            ("ray.io/worker-group-replica-index", "{child}"),
            ("ray.io/worker-group-replica-name", "{name}-{role}-{child}"),
            ("ray.io/replica-host-index", "{pod}"),
        ),
    )
    head = RoleRule(
        f"{cluster}.headGroupSpec",
        name="head",
        label_value="headgroup",
        added_labels=(("ray.io/node-type", "head"), *shared),
    )
    labels = ("ray.io/gang-scheduling-enabled", "ray.io/scheduler-name", "volcano.sh/queue-name")
    return WorkloadKind(
        group="ray.io",
        kind=kind,
        versions=("v1", "v1alpha1"),
        roles=(head, workers, *more),
        gang=GangRule(when=tuple(When(f'metadata.labels["{label}"]') for label in labels)),
        name_labels=("ray.io/cluster",) if kind == "RayCluster" else (),
        role_labels=("ray.io/group",),
        idle=idle,
        starting=(_RAY_STARTING,) if kind == "RayJob" else (),
        operator="kuberay-operator",
        delegates=kind != "RayCluster",
    )


SUBMITTER_RESOURCES: Final = {
    "requests": {"cpu": "500m", "memory": "200Mi"},
    "limits": {"cpu": "1", "memory": "1Gi"},
}
_RAY_SUBMITTER: Final = RoleRule(
    "spec",
    name="submitter",
    templates=("submitterPodTemplate",),
    default_template={
        "spec": {"containers": [{"name": "ray-job-submitter", "resources": SUBMITTER_RESOURCES}]}
    },
    only_if=When("submissionMode", (None, "K8sJobMode")),
    joins_gang=False,
    label_value="",
)
_JOB_KEYS: Final = (
    *("jobset.sigs.k8s.io/job-key", "job-name", "batch.kubernetes.io/job-name"),
    *("controller-uid", "batch.kubernetes.io/controller-uid"),
)
_REPLICATED_JOBS: Final = RoleRule(
    "spec.replicatedJobs.*",
    name_path="name",
    templates=("template.spec.template",),
    counts=(
        _REPLICAS,
        Count("template.spec.parallelism", at_most="template.spec.completions", has_waves=True),
    ),
    added_labels=(("jobset.sigs.k8s.io/job-key", ""),),
    own_labels=(
        *((key, "{name}-{role}-{child}") for key in _JOB_KEYS),
        ("jobset.sigs.k8s.io/job-index", "{child}"),
        (COMPLETION_INDEX, "{pod}"),
    ),
)
_EXCLUSIVE_JOBS: Final = 'metadata.annotations["alpha.jobset.sigs.k8s.io/exclusive-topology"]'
_ORDERED_JOBS: Final = (
    When("spec.replicatedJobs.*.dependsOn"),
    When("spec.startupPolicy.startupPolicyOrder", ("InOrder",)),
)
_SEQUENTIAL_JOBS: Final = (When("spec.replicatedJobs.*.dependsOn.*.status", ("Complete",)),)
_LWS: Final = "leaderworkerset.sigs.k8s.io"
_GROUP_LABELS: Final = ((f"{_LWS}/group-index", "{child}"), (f"{_LWS}/group-key", "{name}-{child}"))

TABLE: Final = (
    WorkloadKind(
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
        idle=(
            When("status.state.phase", ("Completing", "Completed", "Failed")),
            When("status.state.phase", ("Aborting", "Aborted", "Terminating", "Terminated")),
        ),
        is_batch=True,
    ),
    _training_job(
        "AscendJob", "replicaSpecs", group="mindxdl.gitee.com", more_name_labels=("job-name",)
    ),
    _training_job("PyTorchJob", "pytorchReplicaSpecs"),
    _training_job("TFJob", "tfReplicaSpecs"),
    _training_job("MPIJob", "mpiReplicaSpecs", versions=("v2beta1", "v1")),
    _training_job("XGBoostJob", "xgbReplicaSpecs"),
    _training_job("PaddleJob", "paddleReplicaSpecs"),
    _training_job("JAXJob", "jaxReplicaSpecs"),
    WorkloadKind(
        group="trainer.kubeflow.org",
        kind="TrainJob",
        versions=("v1alpha1",),
        runtimes=("TrainingRuntime", "ClusterTrainingRuntime"),
        roles=(_REPLICATED_JOBS,),
        gang=GangRule(
            when=(When("spec.podGroupPolicy"),), staged=_ORDERED_JOBS, sequential=_SEQUENTIAL_JOBS
        ),
        name_labels=("jobset.sigs.k8s.io/jobset-name",),
        role_labels=("jobset.sigs.k8s.io/replicatedjob-name",),
        idle_conditions=("Complete", "Failed"),
        operator="trainer-controller",
        delegates=True,
    ),
    WorkloadKind(
        group="jobset.x-k8s.io",
        kind="JobSet",
        versions=("v1alpha2",),
        roles=(_REPLICATED_JOBS,),
        gang=GangRule(staged=_ORDERED_JOBS, sequential=_SEQUENTIAL_JOBS, has_pod_groups=False),
        name_labels=("jobset.sigs.k8s.io/jobset-name",),
        role_labels=("jobset.sigs.k8s.io/replicatedjob-name",),
        idle_conditions=("Completed", "Failed"),
        is_batch=True,
        unsupported=(
            When(_EXCLUSIVE_JOBS),
            When(f"spec.replicatedJobs.*.template.{_EXCLUSIVE_JOBS}"),
        ),
    ),
    WorkloadKind(
        group="leaderworkerset.x-k8s.io",
        kind="LeaderWorkerSet",
        roles=(
            RoleRule(
                "spec",
                name="leader",
                templates=(
                    "leaderWorkerTemplate.leaderTemplate",
                    "leaderWorkerTemplate.workerTemplate",
                ),
                counts=(_REPLICAS,),
                label_value="0",
                added_labels=((f"{_LWS}/group-key", ""),),
                own_labels=_GROUP_LABELS,
                claim_suffix="{name}-{child}",
            ),
            RoleRule(
                "spec",
                name="worker",
                templates=("leaderWorkerTemplate.workerTemplate",),
                counts=(_REPLICAS, Count("leaderWorkerTemplate.size", minus=1)),
                label_value="",
                added_labels=((f"{_LWS}/group-key", ""),),
                own_labels=(*_GROUP_LABELS, (f"{_LWS}/worker-index", "{rank}")),
                claim_suffix="{name}-{child}-{rank}",
            ),
        ),
        gang=GangRule(
            replicas="spec.replicas",
            replica_label=f"{_LWS}/group-index",
            staged=(
                When("spec.startupPolicy", ("LeaderReady",)),
                When(f'metadata.annotations["{_LWS}/exclusive-topology"]'),
            ),
        ),
        operator="lws-controller",
        name_labels=(f"{_LWS}/name",),
        role_labels=(f"{_LWS}/worker-index",),
        unsupported=(
            When(f'metadata.annotations["{_LWS}/exclusive-topology"]'),
            When(f'metadata.annotations["{_LWS}/subgroup-exclusive-topology"]'),
        ),
    ),
    _ray("RayCluster", "spec"),
    _ray(
        "RayJob",
        "spec.rayClusterSpec",
        _RAY_SUBMITTER,
        idle=(When("status.jobDeploymentStatus", ("Complete", "Failed", "ValidationFailed")),),
    ),
    _ray("RayService", "spec.rayClusterConfig"),
    WorkloadKind(
        group="serving.kserve.io",
        kind="InferenceService",
        versions=("v1beta1",),
        runtimes=("ServingRuntime", "ClusterServingRuntime"),
        roles=tuple(
            RoleRule(f"spec.{name}", name=name, counts=(_REPLICAS,))
            for name in ("predictor", "worker", "transformer", "explainer")
        ),
        name_labels=("serving.kserve.io/inferenceservice",),
        role_labels=("component",),
        idle=(When('metadata.annotations["serving.kserve.io/stop"]', ("true",)),),
        idle_conditions=("Ready",),
        operator="kserve-controller",
        delegates=True,
        unsupported=(
            When('metadata.annotations["serving.kserve.io/deploymentMode"]', ("ModelMesh",)),
        ),
    ),
)

WORKLOAD_KINDS: Final = {(row.group, row.kind): row for row in TABLE}
JOB_SET: Final = WORKLOAD_KINDS["jobset.x-k8s.io", "JobSet"]
RUNTIME_KINDS: Final = tuple((row.group, kind) for row in TABLE for kind in row.runtimes)
