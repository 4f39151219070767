"""Files as people save them, and the limits on their size and nesting."""

import gzip
import io
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from springtide.cli.main import run
from springtide.edge import files
from springtide.wire.documents import decode
from springtide.wire.errors import DocumentError
from springtide.wire.source import InputSource

CASES = Path(__file__).resolve().parents[2] / "cases"
ITEMS = json.loads((CASES / "json-array" / "items.json").read_bytes())
NODE, POD = ITEMS
LIST = {"apiVersion": "v1", "kind": "List", "items": ITEMS}
LOGS = (
    "==== START logs for container c of pod ml/p ====\n"
    '{"kind": "Node", "metadata": {"name": "logged"}}\nError from server: \x1b'
    "==== END logs for container c of pod ml/p ====\n"
)
FORBIDDEN = 'Error from server (Forbidden): pods is forbidden: User "a" cannot list them\n'


def assert_train_fits(path, capsys):
    assert run(["plan", str(path), "-o", "json"]) == 0
    report = json.loads(capsys.readouterr().out)
    assert [(entry["pod"], entry["node"]) for entry in report["fitting"]] == [("ml/train", "gpu-1")]


@pytest.fixture
def folder(tmp_path):
    return shutil.copytree(CASES / "folder-with-other-files", tmp_path / "input")


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "case",
    [
        "cluster-info-dump/dump.txt",
        "warning-line/dump.json",
        "json-array/items.json",
        "folder-with-other-files",
    ],
)
def test_saved_output_is_planned_and_snapshotted(case, tmp_path, capsys):
    assert_train_fits(CASES / case, capsys)
    assert run(["snapshot", str(CASES / case), "--output-file", str(tmp_path / "saved.json")]) == 0
    assert_train_fits(tmp_path / "saved.json", capsys)


FORMS = {
    "json-lines": "\n".join(map(json.dumps, ITEMS)),
    "yaml-array": yaml.dump(ITEMS),
    "yaml-warnings": "Warning: v1: deprecated\nWarning: again\n" + yaml.dump(LIST),
    "klog": "$ kubectl get all\nE0102 10:00:00.1 7 memcache.go:287] no list\n" + json.dumps(LIST),
    "trailing-message": json.dumps(LIST) + "\nNo resources found in ml namespace.\n",
    "json-logs": f"{json.dumps(NODE)}\n{LOGS}{json.dumps(POD)}\n{LOGS}",
    "yaml-logs": f"{yaml.dump(NODE)}{LOGS}---\n{yaml.dump(POD)}",
    "code-fence": f"```yaml\n{yaml.dump(LIST)}```\n",
}


@pytest.mark.sampled
@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize(("encoding", "newline"), [("utf-8", "\n"), ("utf-16", "\r\n")])
def test_every_form_gives_the_same_objects(form, encoding, newline):
    decoded = decode([InputSource("dump", FORMS[form].replace("\n", newline).encode(encoding))])

    expected = decode([InputSource("dump", json.dumps(LIST).encode())])
    assert (decoded.nodes, decoded.pods, decoded.problems) == (expected.nodes, expected.pods, ())


def test_unrelated_files_are_counted(folder, capsys):
    (folder / "values.yaml").write_text("replicaCount: 2\nimage: {tag: latest}\n")
    (folder / "tsconfig.json").write_text('{"strict": true}')
    (folder / "empty.yaml").touch()
    (folder / "README.md").write_text(yaml.dump(POD))

    assert run(["plan", str(folder)]) == 0
    assert "Skipped 5 files without Kubernetes objects" in capsys.readouterr().out


SUSPECTS = {
    "no-kind.yaml": yaml.dump({"apiVersion": "v1", "spec": POD["spec"]}),
    "wrapped.json": json.dumps({"result": [POD]}),
    "nested.json": json.dumps([[POD]]),
    "job.yaml.j2": yaml.dump(POD),
    "pods.txt": json.dumps(LIST, indent=4),
    "pods.json": FORBIDDEN,
    "pods.yaml": yaml.dump({**LIST, "items": []}) + FORBIDDEN,
    "truncated.json": LOGS[:70],
    "kustomization.yaml": "resources:\n- ../base\n",
    "kustomization.yml": "replicas:\n- {name: web, count: 9}\n",
}


@pytest.mark.parametrize("name", SUSPECTS)
def test_a_skipped_file_that_may_hold_a_workload_blocks_the_result(name, folder, capsys):
    (folder / name).write_text(SUSPECTS[name])

    assert run(["plan", str(folder)]) == 1
    assert f"\nIncomplete: {folder / name}" in capsys.readouterr().out


def test_a_linked_directory_blocks_the_result_unless_it_is_named(folder, tmp_path):
    (tmp_path / "jobs").mkdir()
    (tmp_path / "jobs" / "list.json").write_text(json.dumps({**LIST, "items": []}))
    (folder / "jobs").symlink_to(tmp_path / "jobs")

    (problem,) = decode(files.read([str(folder)], io.BytesIO())).problems

    assert problem.is_blocking
    assert not decode(files.read([str(folder), str(folder / "jobs")], io.BytesIO())).problems


@pytest.mark.parametrize("command", ["plan", "snapshot"])
@pytest.mark.parametrize(
    ("name", "data", "message"),
    [
        ("job.yaml", b"kind: Job\nspec: {{ .Values.spec }}\n", "render it first"),
        ("cut.json", json.dumps(LIST).encode()[:200], "line 1: Input data was truncated"),
        ("two.yaml", (yaml.dump(NODE) + yaml.dump(POD)).encode(), '"---" between documents'),
        ("title.json", b"Output:\n" + json.dumps(LIST, indent=2).encode(), "line 1: invalid JSON"),
        (
            "latin.json",
            b'{"kind": "Pod", "metadata": {"name": "\xe9"}}',
            "line 1: Invalid UTF-8",
        ),
        ("deep.json", b'{"kind": "Pod", "x": ' + b"[" * 10**6, "nested too deeply"),
        ("deep.yaml", b"kind: Pod\nx: " + b"[" * 300, "nested more than 200"),
        ("pasted.yaml", "kind:\xa0Pod\nspec: {}\n".encode(), "no-break spaces"),
        ("zip.json", b"PK\x03\x04", "archive"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_broken_manifest_in_a_directory_is_an_error(
    *, command, name, data, message, folder, capsys
):
    (folder / name).write_bytes(data)

    assert run([command, str(folder)]) == 2
    assert message in capsys.readouterr().err


def test_a_deep_field_is_rejected_by_snapshot(capsys):
    assert run(["snapshot", str(CASES / "snapshot-deep-field")]) == 2
    assert "pod.json: maps and lists are nested more than 200 deep" in capsys.readouterr().err


def test_the_deepest_allowed_document_can_be_anonymised(tmp_path):
    path = tmp_path / "pod.json"
    path.write_text('{"kind": "Pod", ' + '"spec": {' * 199 + "}" * 200)

    assert run(["snapshot", str(path), "--anonymise"]) == 0


def test_aliases_count_towards_nesting():
    text = "a0: &a0 []\n" + "".join(f"a{n + 1}: &a{n + 1} [*a{n}]\n" for n in range(300))

    with pytest.raises(DocumentError, match="line 200: maps and lists are nested more than 200"):
        decode([InputSource("a.yaml", text.encode())])


def test_the_number_of_yaml_values_is_limited(monkeypatch):
    monkeypatch.setattr("springtide.wire.yaml.NODES_MAX", 3)

    with pytest.raises(DocumentError, match="more than 3 values"):
        decode([InputSource("a.yaml", b"many: [1, 2, 3, 4, 5]")])


@pytest.mark.exhaustive
def test_all_files_share_one_alias_budget():
    data = b"kind: Secret\na: &a %s\nb: [%s]\n" % (b"x" * 100_000, b"*a," * 200)

    with pytest.raises(DocumentError, match=r"second, line 3: .* more than 32 MiB"):
        decode([InputSource("first", data), InputSource("second", data)])


def test_piped_and_decompressed_bytes_share_one_limit(tmp_path, monkeypatch):
    monkeypatch.setattr("springtide.edge.files.reader.STREAM_BYTES_MAX", 1000)
    path = tmp_path / "a.gz"
    path.write_bytes(gzip.compress(b"x" * 600))

    assert len(files.read(["-", str(path)], io.BytesIO(b"x" * 400))) == 2
    with pytest.raises(
        files.FileTooLargeError, match=r"a\.gz: piped and decompressed input exceeds"
    ):
        files.read(["-", str(path)], io.BytesIO(b"x" * 401))


def test_an_oversized_file_is_rejected_by_its_size(tmp_path):
    path = tmp_path / "sparse.json"
    path.touch()
    os.truncate(path, files.SOURCE_BYTES_MAX + 1)

    with pytest.raises(files.FileTooLargeError, match="larger than 2 GiB"):
        files.read([str(path)], io.BytesIO())


@pytest.mark.exhaustive
@pytest.mark.linux
@pytest.mark.parametrize(
    ("case", "code", "text"),
    [("address-space-limit", 0, "ml/train"), ("alias-of-long-text", 2, "more than 32 MiB")],
)
def test_plan_works_under_a_memory_limit(case, code, text):
    script = 'ulimit -v 1500000; exec "$0" -m springtide plan "$1"'
    command = ["sh", "-c", script, sys.executable, CASES / case]
    # numpy reserves address space for each core.
    environment = {**os.environ, "OPENBLAS_NUM_THREADS": "1"}

    result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    assert result.returncode == code
    assert text in result.stdout + result.stderr


def test_a_trace_with_semicolons_is_replayed(monkeypatch, capsys):
    monkeypatch.chdir(CASES / "trace-semicolons")

    assert run(["replay", "--nodes", "nodes.csv", "--pods", "pods.csv", "-o", "json"]) == 0
    assert {entry["placed"] for entry in json.loads(capsys.readouterr().out)["runs"]} == {1}


DENSE = {
    "sequence": b"x: [%s]\n" % (b"a," * 30),
    "mapping": b"x: {%s}\n" % b",".join(b'"k%d": 1' % n for n in range(30)),
    "nested": b"x: [%s]\n" % (b"[[[a]]]," * 8),
    "rows": b"".join(b"k%d: [a, b, c]\n" % n for n in range(10)),
    "documents": b"x: [a, b, c]\n---\n" * 10,
    "block-with-alias": b"a: &a 1\nb: *a\nx:\n" + b"- a\n" * 30,
}


@pytest.mark.parametrize("form", DENSE)
def test_dense_yaml_is_rejected_before_it_is_parsed(form, monkeypatch):
    monkeypatch.setattr("springtide.wire.yaml.NODES_MAX", 20)

    with pytest.raises(DocumentError, match="line 1: the YAML has more than 20 values"):
        decode([InputSource("a.yaml", b"kind: Secret\n" + DENSE[form] + b"\tsyntax error")])


@pytest.mark.parametrize(
    "value",
    [b'"\\"%s"', b"'it''s %s'", b"|\n  a\n\n  %s", b"1 # %s", b"[\n  [\n  ],\n  {},\n] # %s"],
)
def test_punctuation_in_text_does_not_count_as_values(value, monkeypatch):
    monkeypatch.setattr("springtide.wire.yaml.NODES_MAX", 5)
    data = b"kind: Secret\nx: %s\n" % (value % (b"[a,b]," * 20))

    assert decode([InputSource("a.yaml", data)]).ignored == {"Secret": 1}


def test_the_number_of_yaml_documents_is_limited(monkeypatch):
    monkeypatch.setattr("springtide.wire.yaml.DOCUMENTS_MAX", 3)

    with pytest.raises(DocumentError, match="more than 3 documents"):
        decode([InputSource("a.yaml", b"kind: Secret\n---\n" * 5)])


UNPARSABLE = {
    "engine.yaml": ("apiVersion: example.org/v1\nkind: Engine\nstatus:\n  a: 1\n b: 2\n", 5),
    "events.json": ('{"kind": "EventList", "apiVersion": "v1",\n"items": [', 2),
    "tsconfig.json": ('{\n// comment\n"strict": true}', 2),
}


@pytest.mark.parametrize("name", UNPARSABLE)
def test_a_file_in_a_directory_that_does_not_parse_is_an_error_with_its_line(name, folder, capsys):
    text, line = UNPARSABLE[name]
    (folder / name).write_text(text)

    assert run(["plan", str(folder)]) == 2
    error = capsys.readouterr().err
    assert error.startswith(f"Error: {folder / name}, line {line}: ")
    assert error.endswith("If the file is no input, move it out of the directory.\n")
