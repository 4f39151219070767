"""A key of the device configuration that cannot be used is a warning, wherever the file is read."""

import json

import pytest

from springtide.apps.doctor import device_checks
from springtide.apps.extender import setup
from springtide.apps.simulation.sessions.context import build_context
from springtide.cli.extender import simulation
from springtide.cli.main import run
from springtide.engine.devices.config import DeviceConfigError
from springtide.engine.extender import SubmittedPod
from springtide.state.informers import ClusterInformers
from springtide.state.registry import PlacementPolicies, build_families, default_device_config
from springtide.wire.config.extender import ExtenderDocument
from springtide.wire.config.simulation import SimulationEntry, SimulationTls
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.origin import Origin
from springtide.wire.source import InputSource
from tests.support.builders.families import SAMPLES
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.extender import FakeCluster

DEFAULTS = default_device_config()
NVIDIA = SAMPLES["NVIDIA"]
STRAY = {"nvidia": {"migStrategy": "none"}}
WARNING = "The key nvidia.migStrategy of the device configuration is not known, and is ignored."
ORIGIN = Origin(source="test")


def with_keys(section, **keys):
    return {section: DEFAULTS[section] | keys}


def with_chip_key(**keys):
    return {"vnpus": [chip | keys for chip in DEFAULTS["vnpus"]]}


def documents(*objects):
    return "\n---\n".join(map(json.dumps, objects))


@pytest.mark.parametrize(
    ("family", "config", "paths"),
    [
        ("NVIDIA", STRAY, ["nvidia.migStrategy"]),
        ("NVIDIA", {"plugin": {"nvidia": {"resourceName": "nvidia.com/gpu"}}}, ["plugin"]),
        ("Ascend", with_chip_key(later=1), ["vnpus[0].later"]),
        ("Ascend", {"vnpus": {"configs": DEFAULTS["vnpus"], "runtimeClassName": None}}, []),
        ("Ascend", {"vnpus": {"configs": DEFAULTS["vnpus"], "overwriteEnv": "no"}}, ["vnpus.overwriteEnv"]),
        ("AMD", with_keys("amd", resourceCoreName=None, runtimeClassName=None), []),
        ("AMD", with_keys("amd", defaultMemory="0"), ["amd.defaultMemory"]),
        ("AMD", with_keys("amd", memoryFactor="none"), ["amd.memoryFactor"]),
        ("Mthreads", with_keys("mthreads", memoryPerCard=96), ["mthreads.memoryPerCard"]),
        ("Mthreads", with_keys("mthreads", memoryPerCard=[0]), ["mthreads.memoryPerCard"]),
        ("NVIDIA", with_keys("hcu", memoryFactor="2"), ["hcu.memoryFactor"]),
    ],
)  # fmt: skip
def test_the_extender_warns_of_a_key_and_still_admits_the_pod(family, config, paths):
    document, environment = ExtenderDocument(enable_ascend=True), setup.HostEnvironment()
    pod = SAMPLES[family].pod("p")

    scheduler = setup.build_scheduler(
        document, config, origin=ORIGIN, config_source="test", environment=environment
    )
    settings = setup.build_settings(document, config, origin=ORIGIN, environment=environment)

    assert scheduler.admit(SubmittedPod(pod=pod)).is_allowed
    assert build_context(config).judge.class_of(pod).rejection is None
    warnings = setup.startup_warnings(document, settings, host="127.0.0.1")
    assert [message.split()[2] for _, message in warnings][:1] == paths


def test_an_invalid_value_that_was_always_an_error_stays_one():
    with pytest.raises(DeviceConfigError, match=r"nvidia\.defaultMemory"):
        build_families({"nvidia": {"defaultMemory": "0"}}, PlacementPolicies())


@pytest.mark.parametrize("command", ["plan", "why"])
def test_a_report_succeeds_and_warns_only_of_the_vendors_in_use(command, tmp_path, capsys):
    config = STRAY | with_keys("amd", later=1)
    path = tmp_path / "cluster.yaml"
    path.write_text(documents(NVIDIA.node_object("n"), NVIDIA.pod_object("p"), config))

    code = run([command, "-f", str(path), "-o", "json"])

    (problem,) = json.loads(capsys.readouterr().out)["problems"]
    assert (code, problem["message"].startswith(WARNING)) == (0, True)


def test_doctor_notes_an_ignored_key_and_fails_only_for_an_unknown_vendor():
    node = NVIDIA.node_object("n")
    node["status"]["allocatable"]["a/b"] = "1"
    config = STRAY | with_keys("amd", later=1) | {"newvendor": {"resourceCountName": "a/b"}}
    decoded = decode([InputSource("cluster.yaml", documents(node, config).encode())])
    families = build_families(config, PlacementPolicies())

    (finding,) = device_checks.check_devices(decoded, families, 0.0)
    (note,) = device_checks.config_notes(decoded)

    assert finding.message.endswith("so Springtide does not allocate a/b.")
    assert note.startswith(WARNING)


def test_the_simulation_service_warns_of_a_key(monkeypatch):
    monkeypatch.setattr(simulation, "load_certificates", lambda *_paths: None)
    tls = SimulationTls(cert_file="tls.crt", key_file="tls.key", client_ca_file="ca.crt")
    document = ExtenderDocument(simulation=SimulationEntry(tls=tls, identities=("autoscaler",)))

    prepared = simulation.prepare(
        document, origin=ORIGIN, config=(STRAY, "test"), options={"verbosity": 0}
    )

    assert [warning.startswith(WARNING) for warning in prepared.warnings] == [True]


def test_a_controller_warns_of_a_key():
    messages = []

    ClusterInformers(
        MemoryCluster(FakeCluster().store),
        DecodedInput(device_config=STRAY),
        log=lambda _event, **fields: messages.append(fields["message"]),
    )

    assert [message.startswith(WARNING) for message in messages] == [True]
