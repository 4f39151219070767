"""The temporary folder and the clean environment in which the installed programs run."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.compat.harness import stub
from tests.compat.harness.clock import COMMAND_TIMEOUT_S, until
from tests.compat.harness.files import SUITE, write_json
from tests.compat.harness.loopback import serving
from tests.compat.harness.objects import object_list

BIN = Path(sys.executable).parent
SPRINGTIDE = BIN / "springtide"
TOKEN = "made-up"
INHERITED_VARIABLES = ("PATH", "PYTHONPATH", "PYTHONPYCACHEPREFIX")
LOG_BYTES_MAX = 1 << 24
MAKE_CERTIFICATE = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
    " -subj /CN=cluster-autoscaler -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt"
)
FAULT = "FAULT "
"""Starts the result of a program that failed."""


class Workspace:
    """All jobs share one. The frozen configurations name the files in its folder."""

    def __init__(self, folder: Path, stub_url: str) -> None:
        self.folder = folder
        self.stub_url = stub_url
        self.certificate = folder / "tls.crt"
        self.key = folder / "tls.key"
        self.token_file = folder / "token"
        self.env = {name: os.environ[name] for name in INHERITED_VARIABLES if name in os.environ}
        self.env |= {
            "HOME": str(folder),
            "KUBECONFIG": str(folder / "kubeconfig"),
            "PYTHONUTF8": "1",
            "OPENBLAS_NUM_THREADS": "1",
        }

    def new_path(self, name: str) -> Path:
        """Return a path that no other job uses."""
        return Path(tempfile.mkdtemp(dir=self.folder)) / name

    def list_file(self, items) -> Path:
        path = self.new_path("objects.json")
        write_json(path, object_list(items))
        return path

    def kubeconfig(self, url: str) -> Path:
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "c",
            "users": [{"name": "c", "user": {"token": TOKEN}}],
            "clusters": [{"name": "c", "cluster": {"server": url}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
        }
        path = self.new_path("kubeconfig")
        path.write_text(json.dumps(config))
        return path

    def configure(self, fixtures: Path, name: str, **placeholders) -> Path:
        """Copy a frozen configuration with its $PLACEHOLDERS filled in."""
        text = (fixtures / "configs" / f"{name}.yaml").read_text()
        defaults = {"STUB": self.stub_url, "ETCD": self.stub_url, "TMP": self.folder}
        for placeholder, value in (defaults | placeholders).items():
            text = text.replace(f"${placeholder}", str(value))
        path = self.new_path(f"{name}.yaml")
        path.write_text(text)
        return path

    def springtide(self, *arguments, cwd=None, env=None) -> subprocess.CompletedProcess:
        return self._run([SPRINGTIDE, *arguments], cwd, env)

    def report(self, *arguments, cwd=None, env=None) -> tuple[int, dict]:
        """Return the exit code and the JSON output of a command."""
        return read_report(self.springtide(*arguments, "-o", "json", cwd=cwd, env=env))

    def batch(self, commands: dict, cwd=None) -> dict:
        """As `springtide` for each list of arguments, but in one process. The keys are kept."""
        path = self.new_path("commands.json")
        path.write_text(json.dumps(list(commands.values()), default=str))
        program = SUITE / "programs/commands.py"
        _, outputs = read_report(self._run([sys.executable, program, path], cwd))
        results = [subprocess.CompletedProcess(**output) for output in outputs]
        return dict(zip(commands, results, strict=True))

    def reports(self, commands: dict, cwd=None) -> dict:
        """As `report`, for a batch."""
        as_json = {key: [*arguments, "-o", "json"] for key, arguments in commands.items()}
        return {key: read_report(done) for key, done in self.batch(as_json, cwd).items()}

    def program(self, name: str, *arguments) -> str:
        """Return the output of a file in `programs`, or FAULT and the last line of its error."""
        done = self._run([sys.executable, SUITE / "programs" / name, *arguments])
        if done.returncode != 0:
            return FAULT + done.stderr.strip().rpartition("\n")[2]
        return done.stdout.strip()

    @contextmanager
    def running(self, command, is_up):
        """Run a server; yield a function that returns its output so far."""
        with tempfile.TemporaryFile("a") as log:
            process = subprocess.Popen(
                command,
                cwd=self.folder,
                env=self.env,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

            def output():
                return os.pread(log.fileno(), LOG_BYTES_MAX, 0).decode(errors="replace")

            try:
                if not until(is_up, process):
                    raise RuntimeError("did not start: " + output()[-300:].strip())
                yield output
            finally:
                process.kill()
                process.wait()

    def _run(self, command, cwd=None, env=None):
        return subprocess.run(
            command,
            cwd=cwd or self.folder,
            env=self.env | (env or {}),
            text=True,
            capture_output=True,
            stdin=subprocess.DEVNULL,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )


def read_report(done: subprocess.CompletedProcess) -> tuple[int, dict]:
    if not done.stdout:
        raise RuntimeError(done.stderr[-300:])
    return done.returncode, json.loads(done.stdout)


@contextmanager
def open_workspace():
    with serving(stub.respond) as stub_url, tempfile.TemporaryDirectory() as folder:
        workspace = Workspace(Path(folder), stub_url)
        workspace.kubeconfig(stub_url).rename(workspace.env["KUBECONFIG"])
        workspace.token_file.write_text(TOKEN)
        subprocess.run(MAKE_CERTIFICATE.split(), cwd=folder, check=True, capture_output=True)
        yield workspace


def copy_writable(source: Path, target: Path) -> Path:
    """Copy a folder of fixtures, which may be read-only."""
    shutil.copytree(source, target, copy_function=shutil.copyfile)
    target.chmod(0o700)
    return target
