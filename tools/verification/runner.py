"""Runs cases on control planes, and keeps the files of each disagreement."""

import json
import os
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from queue import Empty, SimpleQueue

from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import control_plane
from tests.e2e.support.operators import start_operators
from tools.verification import dra_cases
from tools.verification.api import ApiError, Client, Object, new_object
from tools.verification.bystanders import with_bystanders
from tools.verification.checker import Response, Result, Verdict, applied, check
from tools.verification.generator import COMMANDS, generate
from tools.verification.lives.dashboard import running_dashboard
from tools.verification.operator_cases import FINISHED_NAMESPACE, NAMESPACE, OPERATOR_KINDS
from tools.verification.scenario import Case, Cluster, write_yaml
from tools.verification.steering import running_steering
from tools.verification.testbed import StalledError, Testbed

COMMAND_TIMEOUT_S = 120
API_FLAGS = (
    # As on GKE, EKS and AKS.
    "--enable-admission-plugins=ExtendedResourceToleration",
    "--disable-admission-plugins=TaintNodesByCondition,StorageObjectInUseProtection",
    "--allow-privileged=true",
    # Events would be a third of all writes.
    "--runtime-config=/v1/events=false,events.k8s.io/v1=false",
    "--enable-priority-and-fairness=false",
)
# The components otherwise spend much of their time in garbage collection and idle threads.
GO_ENVIRONMENT = {"GOGC": "400", "GOMAXPROCS": "1"}
# Without the node lifecycle controller, nodes stay ready although they have no kubelet.
CONTROLLERS = (
    "daemonset",
    "deployment",
    "disruption",
    "ephemeral-volume",
    "garbagecollector",
    "horizontalpodautoscaling",
    "job",
    "persistentvolume-binder",
    "replicaset",
    "resource-claim-controller",
    "resourcequota",
    "statefulset",
)
CONTROLLER_FLAGS = (
    f"--controllers={','.join(CONTROLLERS)}",
    # A recount repairs leaked usage, but one that races with new pods admits too many.
    "--resource-quota-sync-period=20s",
    "--pvclaimbinder-sync-period=1s",
    "--horizontal-pod-autoscaler-sync-period=500ms",
)
# A pod that can run only by preempting others does not fit.
PROFILE = {
    "schedulerName": "default-scheduler",
    "plugins": {"multiPoint": {"disabled": [{"name": "DefaultPreemption"}]}},
}
INPUT_FLAGS = {"why": "-f", "plan": "-f", "headroom": "--manifest"}


@dataclass(frozen=True, kw_only=True)
class Options:
    seed: int
    executable: Sequence[str]
    programs: Path
    output: Path
    jobs: int = 1
    is_dra: bool = False


def case_names(count: int) -> list[str]:
    return ["{}.{}".format(*divmod(number, len(COMMANDS))) for number in range(count)]


def run(options: Options, names: Sequence[str], report: Callable[[Case, Result], None]) -> None:
    """Run the named cases."""
    generate_cases = dra_cases.generate if options.is_dra else generate

    def run_index(testbed: Testbed, index: int) -> bool:
        cluster, cases = generate_cases(options.seed, index)
        selected = [case for case in cases if case.name in names]
        return run_cluster(options, testbed, cluster, selected, report)

    run_clusters(options, names, run_index)


def cluster_index(case_name: str) -> int:
    return int(case_name.partition(".")[0])


def run_clusters(
    options: Options,
    names: Sequence[str],
    run_index: Callable[[Testbed, int], bool],
    *,
    has_operators: bool = False,
) -> None:
    """Run the clusters of these cases, one at a time on each control plane."""
    os.environ.update(GO_ENVIRONMENT)
    indexes: SimpleQueue[int] = SimpleQueue()
    for index in sorted(set(map(cluster_index, names))):
        indexes.put(index)

    def work() -> None:
        # A control plane that stalls is replaced, so that the next cases start from a known state.
        while not indexes.empty():
            with (
                running_testbed(options.programs, has_operators=has_operators) as testbed,
                suppress(Empty),
            ):
                is_healthy = True
                while is_healthy:
                    is_healthy = run_index(testbed, indexes.get_nowait())

    with ThreadPoolExecutor(options.jobs) as pool:
        try:
            for job in [pool.submit(work) for _ in range(options.jobs)]:
                job.result()
        finally:
            # After an interrupt or an error, the other jobs stop with their current cluster.
            with suppress(Empty):
                while True:
                    indexes.get_nowait()


@contextmanager
def running_testbed(programs: Path, *, has_operators: bool = False) -> Iterator[Testbed]:
    with tempfile.TemporaryDirectory(prefix="verify-") as folder, running_steering() as steering:
        setup = PlaneOptions(
            has_controllers=True,
            extenders=[steering.configuration()],
            profiles=[PROFILE],
            api_flags=API_FLAGS,
            controller_flags=CONTROLLER_FLAGS,
        )
        with (
            control_plane(programs, Path(folder), setup) as plane,
            closing(Client(plane.url, plane.trust, "admin-token")) as client,
        ):
            kubeconfig = Path(plane.kubeconfig("admin"))
            if not has_operators:
                yield Testbed(client, steering, kubeconfig)
                return
            with running_dashboard({FINISHED_NAMESPACE: "SUCCEEDED"}) as dashboard_url:
                start_operators(plane, dashboard_url)
                for name in NAMESPACE, FINISHED_NAMESPACE:
                    client.create(new_object("Namespace", name))
                yield Testbed(client, steering, kubeconfig, OPERATOR_KINDS)


def run_cluster(
    options: Options,
    testbed: Testbed,
    cluster: Cluster,
    cases: Sequence[Case],
    report: Callable[[Case, Result], None],
) -> bool:
    """Report a result for each case, and return whether the testbed can be used again."""
    remaining = list(cases)
    # The executable answers later cases while the control plane carries out earlier ones.
    with ThreadPoolExecutor(1) as pool:
        try:
            testbed.build(cluster)
            dump, groups = testbed.dump(), cluster.node_groups(testbed.nodes)

            def ask(case: Case, dump: bytes) -> Future[Response]:
                crowded = with_bystanders(dump, options.seed, cluster, case)
                return pool.submit(execute, options, case, crowded, groups)

            responses = {case.name: ask(case, dump) for case in cases if not case.is_applied}
            for case in cases:
                if case.is_applied:
                    with applied(testbed, case):
                        responses[case.name] = ask(case, testbed.dump())
            for case in cases:
                result = check(testbed, cluster, case, responses[case.name].result())
                _keep_or_discard(options, case, result)
                report(remaining.pop(0), result)
        except (StalledError, ApiError) as error:
            for case in remaining:
                report(case, Result(Verdict.ERROR, detail=f"control plane: {error}"))
    return not remaining


def _folder(options: Options, case: Case) -> Path:
    return options.output / f"{options.seed}-{case.name}"


def execute(options: Options, case: Case, dump: bytes, groups: list[Object]) -> Response:
    folder = _folder(options, case)
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "cluster.json").write_bytes(dump)
    write_yaml(folder / "groups.yaml", groups)
    arguments = [case.command, "-f", "cluster.json", "--groups", "groups.yaml", *case.flags]
    if case.workloads and not case.is_applied:
        objects = [item for workload in case.workloads for item in workload.objects()]
        write_yaml(folder / "manifest.yaml", objects)
        arguments += [INPUT_FLAGS[case.command], "manifest.yaml"]
    return execute_in(folder, options, arguments)


def execute_in(folder: Path, options: Options, arguments: Sequence[str]) -> Response:
    (folder / "command").write_text(shlex.join(["springtide", *arguments]) + "\n")
    process = subprocess.run(
        [*options.executable, *arguments, "-o", "json"],
        cwd=folder,
        env={**os.environ, "KUBECONFIG": os.devnull},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
        check=False,
    )
    (folder / "report.json").write_text(process.stdout)
    try:
        report = json.loads(process.stdout)
    except ValueError:
        report = {}
    return Response(process.returncode, report, process.stderr.strip())


def _keep_or_discard(options: Options, case: Case, result: Result) -> None:
    folder = _folder(options, case)
    if result.verdict is Verdict.AGREE:
        shutil.rmtree(folder)
        return
    features = sorted({name for workload in case.workloads for name in workload.features})
    mode = "--dra " if options.is_dra else ""
    (folder / "outcome.txt").write_text(
        f"{result.verdict}: {result.detail}\n"
        f"features: {', '.join(features)}\n"
        f"rerun: python tools/verify.py {mode}--seed {options.seed} --case {case.name}\n"
    )
