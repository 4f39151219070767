"""The real kube-scheduler, Kueue and Volcano judge `plan` on generated topology cases.

`plan` reads the live cluster before the jobs can start. A case agrees if as many pods start as it said.
"""

import json
import time
from collections import Counter, defaultdict
from pathlib import Path

import pytest
import yaml

from springtide.cli.main import run
from tests.e2e.support import commands, kueue, volcano_cluster
from tests.e2e.support.autoscaler.addons import CRDS
from tests.e2e.support.bulk import NODE_GRACE_S, create_all
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.objects import PODS
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port
from tests.support.reference import topology_cases

pytestmark = pytest.mark.timeout(600)

GATES = "--feature-gates=GenericWorkload=true,TopologyAwareWorkloadScheduling=true"
NO_KUBELETS = "--disable-admission-plugins=TaintNodesByCondition,ServiceAccount"
QUIET_S = 3.0
NO_GROUPS = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "none", "nodeNames": ["none"], "maxSize": 0}],
}
VOLCANO_CONFIG = """
actions: enqueue, allocate
tiers:
- plugins: [{name: gang}, {name: predicates}, {name: nodeorder}, {name: network-topology-aware}]
"""


def create(plane, objects):
    by_path = defaultdict(list)
    for obj in objects:
        namespace = "/namespaces/default" if "namespace" in obj["metadata"] else ""
        root = "/api/v1" if obj["apiVersion"] == "v1" else f"/apis/{obj['apiVersion']}"
        plural = f"{obj['kind'].lower()}s".replace("ys", "ies")
        by_path[f"{root}{namespace}/{plural}"].append(obj)
    for path, bodies in sorted(by_path.items(), key=lambda item: item[0].endswith("/pods")):
        create_all(plane, path, bodies)


def case_of(pod_name):
    return pod_name.removeprefix("default/").partition("-")[0]


def job_pods(plane):
    """Return the node of each pod of the cases' jobs, or None."""
    pods = plane.request("GET", PODS)["items"]
    nodes = {pod["metadata"]["name"]: pod["spec"].get("nodeName") for pod in pods}
    return {name: node for name, node in nodes.items() if not name.startswith("busy-")}


def wait_until_quiet(poll):
    previous = None
    while (current := poll()) != previous:
        previous = current
        time.sleep(QUIET_S)


@pytest.fixture
def judge(tmp_path, capsys):
    def plan(plane, manifests):
        path = tmp_path / "new.yaml"
        path.write_text("\n---\n".join(map(json.dumps, [NO_GROUPS, *manifests])))
        capsys.readouterr()
        run(
            ["plan", "-A", "--kubeconfig", plane.kubeconfig("admin"), "-f", str(path), "-o", "json"]
        )
        return json.loads(capsys.readouterr().out)

    def judge(plane, cases, start):
        """`start` lets the jobs start, and returns once the scheduler has tried them all.

        Return a function that plans again.
        """
        before = Counter(case_of(name) for name, node in job_pods(plane).items() if node)
        report = plan(plane, [obj for case in cases for obj in case.manifests])
        said = before + Counter(case_of(item["pod"]) for item in report["fitting"])
        # The scheduler is started only after the plan, which may notice that.
        problems = [
            p
            for p in report["problems"]
            if p["isBlocking"] and "never reported on it" not in p["message"]
        ]
        assert all("depends on their order" in problem["message"] for problem in problems), problems
        undecided = {case_of(problem["object"].removeprefix("Pod/")) for problem in problems}

        start()
        wait_until_quiet(lambda: job_pods(plane))

        nodes = defaultdict(list)
        for name, node in job_pods(plane).items():
            nodes[case_of(name)] += [node] if node else []
        differing = {
            case.name: (said[case.name], len(nodes[case.name]))
            for case in cases
            if case.name not in undecided and said[case.name] != len(nodes[case.name])
        }
        started = [case for case in cases if len(nodes[case.name]) > before[case.name]]
        with capsys.disabled():
            print(f"\n{len(cases)} cases: {len(started)} start; {undecided=}, {differing=}")  # noqa: T201
        assert all(case.obeys_rules(nodes[case.name]) for case in started)
        assert 0.2 < len(started) / len(cases) < 0.9
        assert not [name for name, (promised, actual) in differing.items() if promised > actual]
        assert len(differing) <= len(cases) // 100
        assert len(undecided) <= len(cases) // 20
        return lambda: plan(plane, [])

    return judge


@pytest.mark.parametrize(
    "seeds",
    [
        range(20),
        *(pytest.param(range(n, n + 125), marks=pytest.mark.soak) for n in range(0, 500, 125)),
    ],
    ids=lambda seeds: f"seeds_{seeds.start}_to_{seeds.stop}",
)
def test_kube_scheduler_starts_the_pod_groups_that_plan_predicts(programs, tmp_path, judge, seeds):
    cases = list(map(topology_cases.kubernetes_case, seeds))
    flags = (GATES, NO_KUBELETS, "--runtime-config=scheduling.k8s.io/v1beta1=true")
    with control_plane(programs, tmp_path, PlaneOptions(api_flags=flags)) as plane:

        def untried():
            pods = plane.request("GET", f"{PODS}?fieldSelector=spec.nodeName=")["items"]
            time.sleep(1)
            return sum(not pod["status"].get("conditions") for pod in pods)

        def start():
            total = untried()
            plane.kubeconfig("scheduler")
            commands.write_scheduler_configuration(plane.layout, PlaneOptions())
            plane.run("kube-scheduler", [*commands.scheduler(plane.layout), GATES])
            if eventually(untried, lambda count: count < total):
                wait_until_quiet(untried)

        create(plane, [obj for case in cases for obj in case.objects])
        judge(plane, cases, start)


@pytest.mark.kueue
def test_kueue_starts_the_jobs_that_plan_predicts(programs, tmp_path, judge):
    cases = [topology_cases.kueue_case(seed) for seed in range(100)]
    options = PlaneOptions(
        has_controllers=True,
        grace_s=NODE_GRACE_S,
        api_flags=[NO_KUBELETS],
        controller_flags=["--controllers=job-controller"],
    )
    with control_plane(programs, tmp_path, options) as plane:

        def with_status(plural):
            items = plane.request("GET", f"{kueue.API}/{plural}")["items"]
            time.sleep(1)
            return [item["status"] for item in items if item.get("status", {}).get("conditions")]

        def start():
            create(plane, [obj for case in cases for obj in case.manifests])
            eventually(lambda: len(with_status("workloads")), len(cases).__eq__, timeout_s=90)

        kueue.start_kueue(plane)
        create(plane, [topology_cases.kueue_topology(), *(o for c in cases for o in c.objects)])
        eventually(
            lambda: sum(
                s["conditions"][0]["status"] == "True" for s in with_status("clusterqueues")
            ),
            len(cases).__eq__,
        )

        plan_again = judge(plane, cases, start)
        after = plan_again()

        # The jobs that still wait are now Workloads, beside others with real assignments.
        assert not after["fitting"]
        assert not [problem for problem in after["problems"] if problem.get("isBlocking")]


@pytest.mark.soak
@pytest.mark.volcano
def test_volcano_starts_the_pod_groups_that_plan_predicts(programs, tmp_path, judge):
    cases = [topology_cases.volcano_case(seed) for seed in range(50)]
    queues = "/apis/scheduling.volcano.sh/v1beta1/queues"
    with control_plane(programs, tmp_path, PlaneOptions(api_flags=[NO_KUBELETS])) as plane:

        def unscheduled():
            path = "/apis/scheduling.volcano.sh/v1beta1/podgroups"
            time.sleep(1)
            groups = plane.request("GET", path)["items"]
            return sum(not group.get("status", {}).get("conditions") for group in groups)

        def start():
            (config := tmp_path / "volcano.conf").write_text(VOLCANO_CONFIG)
            command = [
                volcano_cluster.SCHEDULER,
                f"--kubeconfig={plane.kubeconfig('admin')}",
                f"--scheduler-conf={config}",
                f"--listen-address=127.0.0.1:{free_port()}",
                "--leader-elect=false",
                "--cache-dumper=false",
                "--percentage-nodes-to-find=100",
            ]
            plane.processes.start("volcano", command, environ={"DEBUG_SOCKET_DIR": str(tmp_path)})
            eventually(unscheduled, lambda count: not count, timeout_s=60)

        for file in sorted(Path(volcano_cluster.CRDS).glob("*.yaml")):
            crd = plane.create(CRDS, yaml.load(file.read_bytes(), yaml.CSafeLoader))
            eventually(
                lambda crd=crd: plane.request("GET", f"{CRDS}/{crd['metadata']['name']}")["status"],
                lambda status: any(c["type"] == "Established" for c in status["conditions"] or ()),
            )
        queue = {"apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "Queue"}
        plane.create(queues, queue | {"metadata": {"name": "default"}, "spec": {"weight": 1}})
        plane.patch(f"{queues}/default/status", {"status": {"state": "Open"}})
        create(plane, [obj for case in cases for obj in case.objects])
        judge(plane, cases, start)
