"""Asks `why` about a manifest, applies it with kubectl or Helm, and compares.

A yes is false if the manifest is rejected, or its pods do not all come to run, in every attempt.
An update that an operator ignores may pass, but one that starts no pod must not "start now".
A no is false if the pods all run, and it is a false "never" if that was its verdict.
"""

import shutil
from collections.abc import Callable, Sequence
from pathlib import Path

from tests.e2e.support.operators import OPERATORS
from tools.addons.build import addon_dir
from tools.kubectl import MISSING, find_kubectl, helm_path
from tools.verification import runner
from tools.verification.api import ApiError, Object
from tools.verification.appliers import Kubectl
from tools.verification.checker import ATTEMPTS, Response, Result, Verdict, unanswered, unknown
from tools.verification.manifest_cases import BuiltInCase, ManifestCase, generate_manifests
from tools.verification.manifest_trials import BuiltInTrial, OperatorTrial, Outcome, Trial
from tools.verification.operator_cases import OperatorCase, generate_operator_cases
from tools.verification.scenario import write_yaml
from tools.verification.testbed import StalledError, Testbed

# Of this many clusters, the last one has the operators.
CLUSTER_CYCLE = 3

Report = Callable[[ManifestCase, Result], None]


def has_operators(index: int) -> bool:
    return index % CLUSTER_CYCLE == CLUSTER_CYCLE - 1


def run(options: runner.Options, names: Sequence[str], report: Report) -> None:
    """Run the named cases, those of the operators last and on control planes of their own."""
    if (program := find_kubectl()) is None or not helm_path().exists():
        raise SystemExit(MISSING)
    for_operators = [name for name in names if has_operators(runner.cluster_index(name))]
    if for_operators and not all(addon_dir(name).exists() for name in OPERATORS):
        raise SystemExit("The operators are missing: run `make operators`.")

    def run_cluster(testbed: Testbed, index: int) -> bool:
        generate = generate_operator_cases if has_operators(index) else generate_manifests
        cluster, cases = generate(options.seed, index)
        remaining = [case for case in cases if case.name in names]
        assert testbed.kubeconfig is not None
        kubectl = Kubectl(program, testbed.kubeconfig, testbed)
        try:
            testbed.build(cluster)
            groups = cluster.node_groups(testbed.nodes)
            while remaining:
                result = check(options, testbed, kubectl, remaining[0], groups)
                report(remaining.pop(0), result)
        except (StalledError, ApiError) as error:
            for case in remaining:
                report(case, Result(Verdict.ERROR, detail=f"control plane: {error}"))
        return not remaining

    runner.run_clusters(options, [name for name in names if name not in for_operators], run_cluster)
    runner.run_clusters(options, for_operators, run_cluster, has_operators=True)


def check(
    options: runner.Options,
    testbed: Testbed,
    kubectl: Kubectl,
    case: BuiltInCase | OperatorCase,
    groups: list[Object],
) -> Result:
    """Return the result of a case, and keep the files of a disagreement."""
    folder = options.output / f"manifests-{options.seed}-{case.name}"
    folder.mkdir(parents=True, exist_ok=True)
    write_yaml(folder / "groups.yaml", groups)

    def attempt() -> tuple[Result, Outcome]:
        trial: Trial
        if isinstance(case, OperatorCase):
            trial = OperatorTrial(testbed, kubectl, case)
        else:
            trial = BuiltInTrial(testbed, kubectl, case)
        with trial.prepared(folder / "manifest.yaml"):
            response = _ask(options, testbed, case, folder, trial.namespace_flags())
            outcome = trial.run(is_patient=response.exit_code == 0)
            result = judge(response, outcome, trial.listed_doubts())
            if result.verdict is not Verdict.AGREE:
                (folder / "after.json").write_bytes(testbed.dump(has_managed_fields=True))
        return result, outcome

    result, outcome = attempt()
    # kube-scheduler breaks ties at random, which matters only if a pod stays pending.
    if result.verdict is Verdict.FALSE_YES and outcome.is_pending:
        agreement = Result(Verdict.AGREE, is_yes=True)
        if any(attempt()[0] == agreement for _ in range(ATTEMPTS - 1)):
            result = result._replace(verdict=Verdict.FLAKY)
    if result.verdict is Verdict.AGREE:
        shutil.rmtree(folder)
    else:
        (folder / "outcome.txt").write_text(
            f"{result.verdict}: {result.detail}\n"
            f"applier: {case.applier}\n"
            f"features: {', '.join(case.features)}\n"
            f"rerun: python tools/verify.py --manifests --seed {options.seed} --case {case.name}\n"
        )
    return result


def judge(response: Response, outcome: Outcome, listed_doubts: Sequence[str] = ()) -> Result:
    """Compare an answer with what has happened."""
    doubt = unanswered(response) or unknown(response)
    # An incomplete answer counts as a no only for a manifest that is rejected.
    if doubt and not (outcome.is_rejected and response.exit_code == 1):
        is_listed = any(words in doubt.detail for words in listed_doubts)
        if doubt.verdict is Verdict.INCOMPLETE and is_listed:
            return doubt._replace(verdict=Verdict.LISTED)
        return doubt
    jobs = response.report.get("jobs", ())
    verdicts = {job["verdict"] for job in jobs}
    if response.exit_code == 0:
        detail = "" if outcome.is_ignored else outcome.failure
        if not detail and outcome.starts_nothing and "StartsNow" in verdicts:
            detail = "the update starts no pod"
        return Result(Verdict.FALSE_YES if detail else Verdict.AGREE, is_yes=True, detail=detail)
    if outcome.failure:
        return Result(Verdict.AGREE, is_yes=False, detail=outcome.failure)
    verdict = Verdict.FALSE_NEVER if "Never" in verdicts else Verdict.FALSE_NO
    answers = [job["answer"] for job in jobs]
    # The fake kubelets attach a volume to any number of nodes.
    if any("shares the ReadWriteOnce claim" in answer for answer in answers):
        verdict = Verdict.LISTED
    return Result(verdict, is_yes=False, detail=f"all pods run, but: {answers}")


def _ask(
    options: runner.Options, testbed: Testbed, case: ManifestCase, folder: Path, flags: list[str]
) -> Response:
    dump = testbed.dump(has_managed_fields=case.has_managed_fields)
    (folder / "cluster.json").write_bytes(dump)
    source = [] if case.is_live else ["-f", "cluster.json"]
    arguments = ["why", *source, "--groups", "groups.yaml", "-f", "manifest.yaml"]
    return runner.execute_in(folder, options, [*arguments, *flags, *case.flags])
