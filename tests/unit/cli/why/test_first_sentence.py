"""The first sentence of an answer names the cause on its own, and the rest follows it to its root."""

import re
from pathlib import Path

import pytest

from springtide.cli.main import run

CASES = Path(__file__).parent / "cases"
CAUSES = {
    "admitted-but-suspended": ("-n ml job/j", ["still suspended", "Kueue has admitted it"]),
    "bound-but-not-started": ("ml/chat-0", ["has not started", "ContainerCreating"]),
    "broken-node": ("-n ml job/train", ["a100-2", "advertises none", "CrashLoopBackOff"]),
    "mig-slice": ("", ["A100 MIG 1g.5gb"]),
    "notebook-by-name": ("-n team notebook/nb", ["team/workspace-nb"]),
    "pinned-pod-is-stuck": ("-n ml pinned", ["claim ml/one-gpu is not allocated"]),
    "ray-without-workers": ("-n ml raycluster/demo", ["gpu has 0 replicas"]),
    "repair-too-small": ("-n ml job/train", ["needs 8 GPUs", "has 4"]),
    "stalled-without-label": ("-n ml deploy/infer", ["Karpenter", "gke-accelerator"]),
    "stuck-holder": ("job/ml/j", ["ml/whole does not run", "8 free GPUs"]),
    "volcano-inqueue-group": ("vcjob/ml/j", ["dependsOn", "minAvailable to 2"]),
    "volcano-lost-group": ("vcjob/ml/j", ["4 hours", "no PodGroup"]),
    "cause-in-event": ("", ["FailedScaleUp", "quota exceeded"]),
    "claim-with-selector": ("", ["no volume matches", "a claim with a selector"]),
    "denied-and-incomplete": ("", ["can never start", "denied at admission"]),
    "device-plugin-down": ("", ["advertises none", "nvidia-device-plugin-daemonset-x7k2p"]),
    "failed-rayjob": (
        "-n ml rayjob/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
        ["has failed", "ValidationFailed"],
    ),
    "fragmented-gpus": ("", ["none of the 3 eligible nodes has 8 free GPUs"]),
    "inference-service-claim": ("", ["ReadWriteOnce claim ml/models", "node cpu-1"]),
    "jobset-beside-exclusive": ("", ["waits for nodes", "anti-affinity"]),
    "jobset-children-held": ("", ["can never start", "names no queue"]),
    "karpenter-device-claims": ("", ["Karpenter ignores pods with device claims"]),
    "karpenter-discovered-label": (
        "-n ml deploy/infer",
        ["does not define the label", "gpu.product"],
    ),
    "karpenter-time-slices": ("-n ml deploy/infer", ["expects 1 nvidia.com/gpu", "requests 4"]),
    "karpenter-zone": ("", ["starts after adding 1 node", "us-east-1b"]),
    "kueue-preemption": ("", ["after Kueue preempts Job ml/x"]),
    "kueue-quota": ("", ["queue ml/main", "at most 2", "needs 4"]),
    "long-answer": ("", ["Pod ml/train", "starts after adding 1 node"]),
    "mig-only-node": ("", ["nvidia.com/mig-1g.10gb (4 free)"]),
    "no-csi-driver": ("", ["CSI driver ebs.csi.aws.com"]),
    "no-device-plugin": ("", ["would advertise no nvidia.com/gpu", "device plugin"]),
    "no-such-scheduler": ("", ["volcano-scheduler", "never reported"]),
    "node-class-disk": ("", ["starts after adding 1 node"]),
    "pool-at-zero-not-read": ("", ["may never start", "no node offers nvidia.com/gpu"]),
    "rayjob-kept-cluster": ("", ["rejects", "shutdownAfterJobFinishes"]),
    "runtime-kind": ("", ["2 pods of 8 GPUs", "largest eligible node has 1"]),
    "second-replica": (
        "-n ml deploy/predictor-00002",
        ["1 more scheduled", "its own scheduled pod", "1 free GPU"],
    ),
    "stuck-rollout": ("-n ml deploy/workers", ["rollout", "old pod"]),
    "suspended-job": ("", ["starts now"]),
    "topology-full-cluster": ("", ["quota", "ml/x", "ml/y"]),
    "topology-host-port": ("", ["assigns its pods to ml-0", "host port"]),
    "topology-partial-admission": ("", ["(2 pods", "starts now"]),
    "topology-preemption": ("", ["after Kueue preempts Job ml/x"]),
    "topology-slice-remainder": ("", ["5 pods", "slices of 2"]),
    "topology-strict-head": ("", ["waits", "ml/big is ahead"]),
    "topology-waiting-job": ("", ["starts now"]),
    "unhealthy-gpus": ("", ["1 of 8", "unhealthy"]),
    "update-on-full-pool": ("", ["cannot finish its rollout"]),
    "update-with-new-selector": ("", ["no node has the label gpu=h100"]),
    "volcano-enqueued-gang": ("", ["waits", "big"]),
    "volcano-fair-share": ("", ["waits", "16"]),
    "volcano-pending-group": ("-n ml vcjob/j", ["waits", "ml/big is ahead"]),
    "volume-in-other-zone": ("", ["claim ml/models", "zone-b", "zone-a"]),
}
"""For each case, what `why` is asked about, and the facts of the cause."""


def answer(case, names, capsys):
    files = (f"--filename={path}" for path in sorted((CASES / case).iterdir()))
    run(["why", *files, *names.split()])
    return capsys.readouterr().out


@pytest.mark.parametrize("case", CAUSES)
def test_the_first_sentence_names_the_cause(case, capsys):
    names, facts = CAUSES[case]

    first = re.split(r"\.\s", answer(case, names, capsys))[0]

    assert [fact for fact in facts if fact not in first] == [], first


@pytest.mark.parametrize(
    ("case", "names", "said", "unsaid"),
    [
        ("drop-selector", "-n ml job/caption", "to run on l4-large", "Add a node group"),
        ("drop-selector", "-n ml job/notebook", "where the volume of claim", "Drop"),
        (
            "leftover-holds-gpus",
            "-n ml pytorchjob/phase-2",
            "phase-1 (a job that has finished)",
            "stuck",
        ),
        ("misspelt-claim", "-n ml job/train", "nearest is ml/home", "stuck"),
        ("must-end-lender", "job/ml/j", "once ml/x1 and ml/x2 have ended", "within"),
        ("namespace-quota", "-n ml job/train", "Wait for ml/other", "stuck"),
        ("plugin-finds-nothing", "-n default gpu-pod", "daemonset-0 runs", "such a group"),
        ("stock-out", "-n ml job/train", "in use by ml/other", "https://"),
        ("stock-out", "-n ml job/small", "starts now", "warning"),
        ("time-backoff", "", "number 2 in line", "within"),
        ("time-dead-node", "job/ml/j", "once ml/x has ended", "within"),
        ("time-early-end", "job/ml/j", "after ml/big", "within"),
        ("time-grace-period", "job/ml/j", "within 1 h 10 min", "if every job"),
        ("time-no-node", "job/ml/j", "no node has 8 free GPUs", "within"),
    ],
)
def test_the_answer_has_what_decides_and_nothing_else(case, names, said, unsaid, capsys):
    text = answer(case, names, capsys)

    assert said in text
    assert unsaid not in text
