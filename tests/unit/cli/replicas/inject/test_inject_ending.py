"""A pod ends once it has drained: shells, hooks, servers that drain themselves, and deadlines."""

import os
import shutil
import subprocess

import pytest

from springtide.wire.k8s.controllers.fields import merge, nest
from tests.support.builders.charts import CONFIG, mounting, server, workload


def shell(script, **fields):
    return server(command=["/bin/sh", "-c"], args=[script], **fields)


def hook_paths(output):
    return [c["lifecycle"]["preStop"]["httpGet"]["path"] for c in output.pod["containers"]]


@pytest.mark.parametrize(
    "marked",
    [
        "§vllm serve m",
        "A='x; y' §vllm serve m 2>&1",
        "set -e\necho 'vllm serve' # it's next\n§vllm serve \\\n  m --x '{\"a\": \"b|c\"}';\n# end\n",
        'cd . &&\n  §vllm serve "$(echo "a; b" | cat)" ${B:-x y}#c',
        "cat <<'END'\nit's `\nEND\n§vllm serve m",
        "if true; then export A=1; fi; f() { :; }; §vllm serve $((1 + (2)))",
    ],
)
def test_last_command_replaces_a_real_shell_and_gets_the_same_arguments(inject, tmp_path, marked):
    script = marked.replace("§", "")
    (tmp_path / "vllm").write_text('#!/bin/sh\nprintf "<%s>" "$A" "$@"; echo " $$"')
    (tmp_path / "vllm").chmod(0o755)

    def run(text):
        with subprocess.Popen(
            [shutil.which("sh"), "-c", text],
            env={"PATH": f"{tmp_path}:{os.defpath}"},
            stdout=subprocess.PIPE,
        ) as process:
            arguments, _, pid = process.communicate()[0].rpartition(b" ")
        return arguments, int(pid) == process.pid

    output = inject([workload(shell(script))])

    (mended,) = output.pod["containers"][0]["args"]
    assert (mended, output.warnings) == (marked.replace("§", "exec "), "")
    assert run(mended) == (run(script)[0], True)
    assert inject(output.text).text == output.text


@pytest.mark.parametrize(
    "script",
    [
        "vllm serve m | tee log",
        "cat key |\n vllm serve m",
        "vllm serve m & wait",
        "vllm serve m; exec cleanup",
        "vllm serve m || sleep infinity",
        "(vllm serve m)",
        "while true; do vllm serve m; done",
        "trap cleanup TERM; vllm serve m",
        "time vllm serve m",
        "source /lib.sh; retry vllm serve m",
        "trap stop TERM; until a; do b; done; vllm serve m",
        "vllm serve m &> log",
        "start() { vllm serve m; }; start",
        'CMD="vllm serve m"; $CMD',
        "vllm serve 'm",
    ],
)
def test_script_that_is_not_plain_is_kept_and_named(inject, script):
    output = inject([workload(shell(script))])

    assert output.pod["containers"][0]["args"] == [script]
    assert "may ignore SIGTERM, which keeps a drained pod for 930 s" in output.warnings


@pytest.mark.parametrize(
    "objects",
    [
        [workload(shell("trap 'kill $!' TERM; vllm serve m & wait"))],
        [workload(shell("if a; then exec vllm serve m; else exec vllm serve n; fi"))],
        [workload(shell("vllm serve m | tee log"), shareProcessNamespace=True)],
        [workload(server(command=["tini", "--", "sh", "-c", "vllm serve m | tee log"]))],
        [workload(server(command=["bash", "-euo", "pipefail", "-lc", "vllm serve m"]))],
        [workload(server(command=["bash", "-c", ". venv/activate; vllm serve m &> log"]))],
        mounting(server(command=["/s/run.sh"]), "/s/run.sh", "#!/bin/sh\nexec vllm serve m"),
    ],
)
def test_shell_that_ends_is_not_named(inject, objects):
    assert inject(objects, "--server vllm --no-deletion-cost").warnings == ""


@pytest.mark.parametrize(
    ("other", "is_named"),
    [
        ({"command": ["sleep", "infinity"]}, True),
        ({"command": ["sh", "-c", "exec tail -f log"]}, True),
        ({"command": ["bash", "/unseen.sh"]}, True),
        ({"command": ["sh", "-c", "proxy --port 1"]}, False),
        ({"image": "nim/meta/llama", "command": ["sh", "-c", "a & exec sleep 9d"]}, True),
        ({"args": ["sleep", "infinity"]}, True),
        ({"args": ["--script=a.sh"]}, False),
    ],
)
def test_any_container_that_ignores_sigterm_is_named(inject, other, is_named):
    warnings = inject([workload(server(), {"name": "other", **other})]).warnings

    assert ("containers[1]" in warnings) is is_named


@pytest.mark.parametrize(
    ("hook", "query"),
    [
        ({"sleep": {"seconds": 15}}, "timeout=900&delay=15"),
        ({"exec": {"command": ["/bin/sleep", "1.5m"]}}, "timeout=900&delay=90"),
        (
            {"exec": {"command": ["sh", "-c", "echo bye >/proc/1/fd/1 && sleep 20 || true"]}},
            "timeout=900&delay=20",
        ),
        ({"exec": {"command": ["sleep", "infinity"]}}, "timeout=1005&delay=1000"),
        ({"httpGet": {"path": "/hpa/prestop", "port": 9399}}, "timeout=900"),
    ],
)
def test_hook_that_only_waits_is_replaced(inject, hook, query):
    before = workload(server(lifecycle={"preStop": hook}), terminationGracePeriodSeconds=1000)

    output = inject([before])

    handlers = output.pod["containers"][0]["lifecycle"]["preStop"]
    assert [name for name, handler in handlers.items() if handler] == ["httpGet"]
    assert (hook_paths(output)[0], output.warnings) == (f"/hpa/prestop?{query}", "")
    assert inject(output.text).text == output.text


@pytest.mark.parametrize("script", ["deregister; sleep 5", "echo 1 > stop; sleep 5"])
def test_hook_that_does_more_than_sleep_is_kept(inject, script):
    lifecycle = {"preStop": {"exec": {"command": ["sh", "-c", script]}}}

    output = inject([workload(server(lifecycle=lifecycle))])

    assert output.pod["containers"][0]["lifecycle"] == lifecycle
    assert "gets SIGTERM when this hook ends" in output.warnings


@pytest.mark.parametrize(("policy", "is_named"), [("Always", True), (None, False)])
def test_init_container_is_named_only_if_it_keeps_running(inject, policy, is_named):
    init = {"name": "logs", "command": ["tail", "log"], "restartPolicy": policy}

    assert ("initContainers[0]" in inject([workload(initContainers=[init])]).warnings) is is_named


@pytest.mark.parametrize(
    ("name", "fields", "handler"),
    [
        ("tgi", {"image": "text-generation-inference:2.3.1"}, "exec"),
        ("tgi", {"image": "a/tgi-gaudi"}, "exec"),
        ("tgi", {"image": "text-generation-inference:2.4.0"}, "httpGet"),
        ("tgi", {"image": "a/tgi-gaudi", "command": ["text-generation-launcher"]}, "httpGet"),
        ("nim", {"image": "nim/meta/llama", "command": ["/opt/nim/start_server.sh"]}, "exec"),
    ],
)
def test_hook_sends_sigterm_where_the_images_script_would_not(inject, name, fields, handler):
    before = workload(server(**fields, lifecycle={"preStop": {"sleep": {"seconds": 9}}}))

    output = inject([before], f"--server {name}")

    hook = output.pod["containers"][0]["lifecycle"]["preStop"]
    assert ([key for key in hook if hook[key]], output.warnings) == ([handler], "")
    assert "timeout=900&delay=9" in str(hook)
    assert inject(output.text, f"--server {name}").text == output.text


def test_own_call_of_the_sidecar_gets_the_whole_timeout(inject):
    hook = {"exec": {"command": ["curl", "localhost:9399/hpa/prestop"]}}

    output = inject([workload(server(lifecycle={"preStop": hook}))])

    assert (output.sidecar["args"][-1], output.warnings) == ("--drain-timeout=900s", "")


@pytest.mark.parametrize("config", [None, CONFIG], ids=["light", "full"])
def test_server_that_drains_itself_gets_the_grace_period(inject, config):
    before = workload(shell("vllm serve m --shutdown-timeout 1200"), {"name": "proxy"})

    output = inject([before], config=config)

    assert ["until=proxies" in path for path in hook_paths(output)] == [True, False, False]
    assert output.pod["terminationGracePeriodSeconds"] == 1230
    assert inject(output.text, config=config).text == output.text


@pytest.mark.parametrize("config", [None, CONFIG], ids=["light", "full"])
@pytest.mark.parametrize(
    ("own_s", "option", "timeout_s", "drains_itself"),
    [
        (60, "", 900, False),
        (899, "", 900, False),
        (899, "--drain-timeout 15m", 900, False),
        (900, "", 900, True),
        (300, "--drain-timeout 5m", 300, True),
    ],
)
def test_server_drains_itself_only_if_its_timeout_covers_the_drain(
    inject, *, config, own_s, option, timeout_s, drains_itself
):
    before = workload(server(args=[f"--shutdown-timeout={own_s}"]))

    output = inject([before], f"--server vllm {option}", config)

    path = hook_paths(output)[0]
    assert (f"timeout={timeout_s}" in path, "until=proxies" in path) == (True, drains_itself)
    assert (f"its own {own_s} s do not cover" in output.errors) is not drains_itself


@pytest.mark.parametrize(
    ("script", "option"),
    [
        ("vllm serve m --shutdown-timeout=0", ""),
        ("vllm serve m --shutdown-timeout=10", ""),
        ("vllm serve m --shutdown-timeout=$UNSEEN", ""),
        ("vllm serve m --shutdown-timeout=900 | tee log", ""),
        ("test $X && A=--shutdown-timeout=900; vllm serve m $A", ""),
        ("vllm serve m --shutdown-timeout=900", "--drain-timeout 1h"),
    ],
)
def test_hook_waits_for_the_work_unless_the_server_surely_does(inject, script, option):
    assert (
        "until" not in hook_paths(inject([workload(shell(script))], f"--server vllm {option}"))[0]
    )


@pytest.mark.parametrize(("own", "expected"), [(None, 1500), (1800, 2700), (2**31 - 1,) * 2])
def test_progress_deadline_allows_for_the_drain(inject, own, expected):
    output = inject([merge(workload(), nest("spec.progressDeadlineSeconds", own))])

    assert output.only("Deployment")["spec"]["progressDeadlineSeconds"] == expected
    assert inject(output.text).text == output.text
