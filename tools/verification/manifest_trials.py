"""Sets the scene for a manifest, applies it, and sees whether its pods come to run."""

import copy
import json
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from tools.verification.api import ApiError, Object, name_of, path_of, uid_of
from tools.verification.appliers import CLIENT_SIDE, HELM_FLAGS, KUBECTL_FLAGS, Helm, Kubectl
from tools.verification.manifest_cases import BuiltInCase, ManifestCase
from tools.verification.node_agents import owner_kind
from tools.verification.operator_cases import OperatorCase, image_of, stages
from tools.verification.scenario import Workload, workload_name, write_yaml
from tools.verification.steering import seeded
from tools.verification.testbed import StalledError, Testbed

# Controllers back off after a rejection, and a false yes must not be one of the machine's.
PATIENT_S = 15
HOOK_START_S = 3
STAYS_PENDING = "stays pending"


class Outcome(NamedTuple):
    """Why the manifest's pods do not all run, or "".

    If it `is_ignored`, the operator has left the earlier pods as they were, and none is pending.
    """

    failure: str
    is_rejected: bool = False
    is_ignored: bool = False
    starts_nothing: bool = False

    @property
    def is_pending(self) -> bool:
        return STAYS_PENDING in self.failure


class Trial(ABC):
    """One attempt at a case. Nothing more happens once no pod has changed for `quiet_s`."""

    quiet_s: float = 2

    def __init__(self, testbed: Testbed, kubectl: Kubectl, case: ManifestCase) -> None:
        assert testbed.kubeconfig is not None
        self._testbed, self._kubectl, self._delivery = testbed, kubectl, case
        self._helm = Helm(testbed.kubeconfig, testbed, case.namespace)
        self._documents: list[Object] = []

    @contextmanager
    def prepared(self, manifest: Path) -> Iterator[None]:
        """Apply what precedes the manifest, and write that as its user would pass it to `why`."""
        case = self._delivery
        with self._testbed.trial(starts_pods=True):
            with self._testbed.steered(seeded(case.name)):
                self._documents = copy.deepcopy(self._prepare())
            if case.namespace_from != "manifest":
                for item in self._documents:
                    item["metadata"].pop("namespace", None)
            if case.applier in HELM_FLAGS:
                manifest.write_text(self._helm.template(self._documents))
            else:
                write_yaml(manifest, self._documents)
            yield
            self._helm.forget()

    def namespace_flags(self) -> list[str]:
        """Return the flags that kubectl and `why` share."""
        case = self._delivery
        context = self._kubectl.context(case.namespace if case.namespace_from == "context" else "")
        flags = ["-n", case.namespace] if case.namespace_from == "flag" else []
        return [*flags, f"--kubeconfig={context}"] if case.is_live else flags

    def run(self, *, is_patient: bool) -> Outcome:
        quiet_s = PATIENT_S if is_patient else self.quiet_s
        if error := self._apply(self._documents, self.namespace_flags(), quiet_s):
            return Outcome(error, is_rejected=True)
        return self._observe(quiet_s)

    @abstractmethod
    def listed_doubts(self) -> list[str]:
        """Return words of the doubts that the manual announces for this case."""

    @abstractmethod
    def _prepare(self) -> list[Object]:
        """Apply the earlier manifest, and return the documents to ask about."""

    @abstractmethod
    def _observe(self, quiet_s: float) -> Outcome: ...

    def _apply(
        self, documents: list[Object], flags: Sequence[str] = (), quiet_s: float = PATIENT_S
    ) -> str:
        applier = self._delivery.applier
        if applier in HELM_FLAGS:
            return self._helm.upgrade(documents, HELM_FLAGS[applier], HOOK_START_S + quiet_s)
        return self._kubectl.run(["apply", "-f", "-", *KUBECTL_FLAGS[applier], *flags], documents)

    def _applier_doubts(self) -> list[str]:
        is_shown = self._delivery.applier == CLIENT_SIDE or self._delivery.has_managed_fields
        return [] if is_shown else ["--show-managed-fields"]


class BuiltInTrial(Trial):
    """A suspended Job is resumed, and a CronJob is run once."""

    def __init__(self, testbed: Testbed, kubectl: Kubectl, case: BuiltInCase) -> None:
        super().__init__(testbed, kubectl, case)
        self._case = case

    def listed_doubts(self) -> list[str]:
        return self._applier_doubts() if self._case.earlier else []

    def _prepare(self) -> list[Object]:
        case, earlier = self._case, self._case.earlier
        if earlier is None:
            return case.documents()
        if case.topic in ("update", "rollout") and earlier.kind != "Job":
            replicas = max(1, self._fill(earlier) + case.added_replicas)
            self._case = replace(case, workload=replace(case.workload, replicas=replicas))
            if case.is_paused:
                self._patch({"paused": True})
        else:
            self._apply(case.earlier_documents(earlier.replicas))
            if case.topic != "parked":
                self._failure(earlier, self.quiet_s)
        return self._case.documents()

    def _fill(self, earlier: Workload) -> int:
        """Run as many pods of the earlier version as fit, and return their number."""
        case = self._case
        # A patch of the template would start a rollout, so it comes before the pods.
        starts_empty = case.is_scaled or "template" in case.patch
        self._apply(case.earlier_documents(0 if starts_empty else earlier.replicas))
        if case.is_scaled:
            self._resize(0)
        if case.patch:
            self._patch(case.patch)
        if starts_empty:
            self._resize(earlier.replicas)
        if not self._failure(earlier, self.quiet_s):
            return earlier.replicas
        bound = sum("nodeName" in pod["spec"] for pod in self._pods(earlier))
        if not bound:
            return earlier.replicas
        self._resize(bound)
        self._failure(earlier, self.quiet_s)
        return bound

    def _resize(self, replicas: int) -> None:
        if self._case.is_scaled:
            self._edit("scale", f"--replicas={replicas}")
        else:
            self._apply(self._case.earlier_documents(replicas))

    def _patch(self, spec: Object) -> str:
        return self._edit("patch", "-p", json.dumps({"spec": spec}))

    def _edit(self, command: str, *flags: str) -> str:
        workload = self._case.workload
        target = [workload.kind, workload.name, "-n", workload.namespace]
        return self._kubectl.run([command, *target, *flags])

    def _observe(self, quiet_s: float) -> Outcome:
        workload, error = self._case.workload, ""
        if self._case.topic == "suspended":
            error = self._patch({"suspend": False})
        elif self._case.topic == "cron":
            source = f"--from=cronjob/{workload.name}"
            error = self._kubectl.run(
                ["create", "job", workload.name, source, "-n", workload.namespace]
            )
        if error:
            return Outcome(error, is_rejected=True)
        return Outcome(self._failure(workload, quiet_s))

    def _failure(self, workload: Workload, quiet_s: float) -> str:
        """Return "" once a workload runs in full, or its state once nothing happens any more."""
        if self._testbed.wait_while_active(lambda: self._is_complete(workload), quiet_s):
            return ""
        pods = self._pods(workload)
        return (
            _pending(pods) or self._testbed.rejection(workload) or f"it stops with {len(pods)} pods"
        )

    def _pods(self, workload: Workload) -> list[Object]:
        return [
            pod
            for pod in self._testbed.pods()
            if (pod["metadata"]["namespace"], workload_name(name_of(pod)))
            == (workload.namespace, workload.name)
        ]

    def _is_complete(self, workload: Workload) -> bool:
        pods = self._pods(workload)
        if not pods or any(pod["status"]["phase"] != "Running" for pod in pods):
            return False
        if workload.kind == "Pod":
            return True
        for item in workload.companions:
            if len(pods) < item["spec"].get("minReplicas", 0):
                return False
        try:
            stored = self._testbed.client.request("GET", path_of(workload.objects()[-1]))
        except ApiError:
            return False
        spec, status = stored["spec"], stored["status"]
        if workload.kind == "Job":
            completions = spec.get("completions", spec["parallelism"])
            return len(pods) == min(spec["parallelism"], completions)
        strategy = spec.get("updateStrategy", {})
        kept = strategy.get("rollingUpdate", {}).get("partition", 0)
        updated = 0 if strategy.get("type") == "OnDelete" else spec["replicas"] - kept
        counts = {len(pods), status.get("replicas"), status.get("readyReplicas")}
        return (
            status.get("observedGeneration") == stored["metadata"]["generation"]
            and counts == {spec["replicas"]}
            and status.get("updatedReplicas", 0) >= updated
        )


class OperatorTrial(Trial):
    """A step completes once all pods of its stage run, if another step waits for that."""

    # KubeRay looks at an object every two or three seconds.
    quiet_s = 4

    def __init__(self, testbed: Testbed, kubectl: Kubectl, case: OperatorCase) -> None:
        super().__init__(testbed, kubectl, case)
        self._case = case
        self._earlier_pods: set[str] = set()
        self._earlier_started: set[str] = set()
        self._has_finished_starting = False

    def listed_doubts(self) -> list[str]:
        doubts = self._applier_doubts() if self._case.earlier else []
        if self._case.update == "template":
            doubts.append("the template differs")
        return doubts

    def _prepare(self) -> list[Object]:
        earlier, is_rerun = self._case.earlier, self._case.update == "rerun"
        if earlier is not None and not self._apply([earlier]):
            expected = stages(earlier) if is_rerun else stages(earlier)[:1]
            if not self._failure(expected, self.quiet_s):
                self._has_finished_starting = expected == stages(earlier)
                self._settle(earlier)
        self._earlier_pods = set(map(uid_of, self._pods()))
        self._earlier_started = self._started()
        return [self._case.manifest]

    def _settle(self, item: Object) -> None:
        if self._case.update == "rerun":
            for pod in self._pods("Running"):
                if owner_kind(pod) == "Job":
                    self._testbed.complete(pod)
        if not self._testbed.wait_while_active(lambda: self._is_settled(item), PATIENT_S):
            raise StalledError(f"the status of the {item['kind']} did not follow its pods")

    def _is_settled(self, item: Object) -> bool:
        """Whether the operator has seen that the workload runs, or for a rerun that it has ended."""
        status = self._testbed.client.request("GET", path_of(item)).get("status", {})
        is_rerun = self._case.update == "rerun"
        match item["kind"]:
            case "JobSet":
                return not is_rerun or status.get("terminalState") == "Completed"
            case "RayJob":
                return status.get("jobDeploymentStatus") == ("Complete" if is_rerun else "Running")
            case "RayService":
                return "rayClusterName" in status.get("activeServiceStatus", {})
            case "RayCluster":
                return status.get("state") == "ready"
            case _:
                return status.get("readyReplicas") == item["spec"]["replicas"]

    def _observe(self, quiet_s: float) -> Outcome:
        failure = self._failure(stages(self._case.manifest), quiet_s)
        is_unchanged = self._earlier_pods.issuperset(map(uid_of, self._pods()))
        starts_nothing = self._started() <= self._earlier_started
        is_ignored = self._has_finished_starting and is_unchanged
        return Outcome(failure, is_ignored=is_ignored, starts_nothing=starts_nothing)

    def _failure(self, expected: list[Counter[str]], quiet_s: float) -> str:
        """Take a workload through its stages. Return "", or the state in which it stops."""
        for number, stage in enumerate(expected):
            for pod in self._pods("Running"):
                if number and image_of(pod) not in stage:
                    self._testbed.complete(pod)
            if not self._testbed.wait_while_active(partial(self._runs, stage), quiet_s):
                missing = dict(stage - self._running())
                return _pending(self._pods()) or f"it stops without these pods: {missing}"
        return ""

    def _runs(self, stage: Counter[str]) -> bool:
        return stage <= self._running()

    def _running(self) -> Counter[str]:
        return Counter(map(image_of, self._pods("Running")))

    def _started(self) -> set[str]:
        return set(map(uid_of, self._pods("Running") + self._pods("Succeeded")))

    def _pods(self, phase: str = "") -> list[Object]:
        return [
            pod
            for pod in self._testbed.pods()
            if pod["metadata"]["namespace"] == self._case.namespace
            and phase in ("", pod["status"]["phase"])
        ]


def _pending(pods: list[Object]) -> str:
    for pod in pods:
        if "nodeName" not in pod["spec"]:
            messages = [item.get("message") for item in pod["status"].get("conditions", ())]
            return f"{name_of(pod)} {STAYS_PENDING}: {messages}"
    return ""
