"""`springtide replicas keep-count` checks its arguments before it connects."""

import pytest

from springtide.cli.main import run


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ("chat", "use deployment/NAME or statefulset/NAME"),
        ("job/chat", "is not a workload"),
        ("deploy/", "is not a workload"),
        ("sts/chat?x", "is not a workload"),
        ("deploy/chat -n a/b", "--namespace: "),
    ],
)
def test_invalid_name_is_refused(tmp_path, capsys, arguments, words):
    code = run(["replicas", "keep-count", f"--kubeconfig={tmp_path}/none", *arguments.split()])

    assert (code, words in capsys.readouterr().err) == (2, True)
