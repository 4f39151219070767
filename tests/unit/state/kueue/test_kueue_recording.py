"""Replays the decisions of the real Kueue on generated cases; see tests/recorded/kueue."""

import json

from tests.support.builders.kueue import configuration, kueue_object
from tests.support.harness import kueue_answers as answers
from tests.support.reference.kueue_cases import ROUNDS, SETTINGS, generate, priority_classes


def stored_workload(case, number, admitted, roles):
    """Return the Workload of an earlier round's job. It is admitted with `admitted`, if given."""
    job = case.jobs[number]
    names = "ab" if job.pod_sets[1:] else ["main"]
    by_name = {
        name: {"name": name, "count": count, "minCount": job.minimum, "template": {"spec": spec}}
        for name, (count, spec) in zip(names, job.pod_sets, strict=True)
    }
    pod_sets = [by_name[name] for name in roles.get(job.name, names)]
    spec = {"queueName": job.queue, "priority": job.priority, "podSets": pod_sets}
    status = admitted and {
        "admission": {
            "clusterQueue": f"{case.namespace}-{job.queue}",
            "podSetAssignments": admitted,
        },
        "conditions": [{"type": "Admitted", "status": "True"}],
    }
    metadata = {"namespace": case.namespace, "creationTimestamp": f"2026-03-01T10:00:0{number}Z"}
    return kueue_object(
        "Workload", job.name, spec, status=status, uid=f"{case.seed}-{number}", **metadata
    )


def test_admission_and_flavors_agree_with_kueue(sample):
    records = sample(answers.read_recording().values())
    cases = [generate(record["seed"]) for record in records]
    assert [case.digest for case in cases] == [record["digest"] for record in records], (
        "record again"
    )
    disagreements = {}

    for number in range(ROUNDS + 1):
        objects, expected = (
            [configuration(**SETTINGS, integrations={"frameworks": ["batch/job", "pod"]})],
            {},
        )
        objects += priority_classes()
        objects += (
            {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": "LocalQueueList", "items": []},
        )
        for case, record in zip(cases, records, strict=True):
            stopped = case.release["metadata"] if case.release and number == ROUNDS else None
            objects += (
                obj for obj in case.objects if obj["kind"] != "Node" and obj["metadata"] != stopped
            )
            objects += case.submitted(number)
            for index, job in enumerate(case.jobs[: number + 1]):
                entry = record["admitted"].get(job.name, {"round": ROUNDS + 1})
                if index < number:
                    admitted = entry["podSets"] if entry["round"] < number else None
                    objects.append(stored_workload(case, index, admitted, record.get("roles", {})))
                if entry["round"] >= number:
                    assignments = entry["podSets"] if entry["round"] == number else ()
                    expected[f"{case.namespace}/{job.name}"] = (
                        job,
                        answers.real_outcome(assignments),
                    )
        predicted = answers.predicted_outcomes(json.dumps(objects).encode())
        for key, (job, outcome) in expected.items():
            if predicted.get(key) != outcome and not answers.is_undecided(job, predicted.get(key)):
                disagreements.setdefault(
                    key.partition("/")[0], (number, key, predicted.get(key), outcome)
                )

    assert disagreements == {}
