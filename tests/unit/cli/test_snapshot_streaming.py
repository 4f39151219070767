"""`springtide snapshot` holds one object at a time as plain data, and writes in parts."""

import json
import tracemalloc

import pytest

from springtide.cli.main import run
from springtide.cli.output.formats import as_documents


def pod(index):
    """Return a pod whose many small maps take little text, but much memory as plain data."""
    conditions = [{"type": "Ready", "status": "True"}]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"p-{index}", "uid": str(index), "annotations": {"note": "a\nb\n"}},
        "spec": {"containers": [{"name": "c"}]},
        "status": {"phase": "Succeeded", "conditions": conditions, "devices": [{"spec": {}}] * 50},
    }


def dump(path, count):
    items = [pod(index) for index in range(count)]
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return path


def peak_bytes(work):
    tracemalloc.start()
    try:
        work()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize(
    "flags",
    [
        [],
        ["--anonymise"],
        pytest.param(["-o", "yaml"], marks=pytest.mark.exhaustive),
    ],
)
def test_memory_stays_below_the_plain_data_of_the_objects(flags, tmp_path, monkeypatch):
    monkeypatch.setattr("springtide.cli.snapshot.run._YAML_PART_OBJECTS", 2)
    monkeypatch.setattr("springtide.edge.files.reader._CHUNK_BYTES", 1 << 16)
    path = tmp_path / "dump.json"

    def save():
        assert run(["snapshot", str(path), *flags, "--output-file", str(tmp_path / "saved")]) == 0

    # The first run imports what the command needs.
    dump(path, 1)
    save()
    dump(path, 200)

    assert peak_bytes(save) < peak_bytes(lambda: json.loads(path.read_bytes())) / 2


@pytest.mark.parametrize("count", [0, 5])
def test_yaml_in_parts_is_that_of_the_whole_list(count, tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("springtide.cli.snapshot.run._YAML_PART_OBJECTS", 2)
    path = dump(tmp_path / "dump.json", count)
    run(["snapshot", str(path)])
    whole = json.loads(capsys.readouterr().out)

    run(["snapshot", str(path), "-o", "yaml"])

    assert capsys.readouterr().out == as_documents([whole], "yaml") + "\n"


@pytest.mark.parametrize("name", ["saved.json", "saved.json.gz"])
def test_error_at_the_end_of_the_input_leaves_the_existing_file(name, tmp_path):
    path, saved = dump(tmp_path / "dump.json", 5), tmp_path / name
    path.write_text(path.read_text() + "\nError from server (Forbidden): nodes is forbidden\n")
    saved.write_text("earlier")

    code = run(["snapshot", str(path), "--output-file", str(saved)])

    assert (code, saved.read_text()) == (2, "earlier")
    assert sorted(tmp_path.iterdir()) == [path, saved]
