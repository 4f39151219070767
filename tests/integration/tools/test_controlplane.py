"""Lookup and build of the control plane binaries."""

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from tools.controlplane.build import (
    KUBERNETES,
    MODULE,
    PROGRAMS,
    VARIABLE,
    cache_dir,
    find_binaries,
)

BUILD = MODULE / "build.py"


def create_programs(folder: Path, names: Sequence[str] = PROGRAMS) -> Path:
    folder.mkdir(parents=True)
    for name in names:
        (folder / name).touch()
    return folder


def test_folder_from_the_environment_takes_precedence(tmp_path: Path) -> None:
    environ = {VARIABLE: str(tmp_path / "named"), "XDG_CACHE_HOME": str(tmp_path)}
    create_programs(cache_dir(environ))
    named = create_programs(tmp_path / "named")

    assert find_binaries(environ=environ) == named


def test_partial_folder_is_used_only_if_it_has_the_required_programs(tmp_path: Path) -> None:
    environ = {VARIABLE: str(tmp_path / "named"), "XDG_CACHE_HOME": str(tmp_path)}
    named = create_programs(tmp_path / "named", PROGRAMS[:2])
    built = create_programs(cache_dir(environ))

    assert find_binaries(environ=environ) == built
    assert find_binaries(PROGRAMS[:2], environ=environ) == named


def test_returns_none_before_the_first_build(tmp_path: Path) -> None:
    assert find_binaries(environ={"XDG_CACHE_HOME": str(tmp_path)}) is None


@pytest.mark.exhaustive
def test_cached_binaries_are_not_rebuilt(tmp_path: Path) -> None:
    environ = {"XDG_CACHE_HOME": str(tmp_path), "PATH": ""}
    folder = create_programs(cache_dir(environ))

    run = subprocess.run([sys.executable, BUILD], env=environ, capture_output=True, check=True)

    assert run.stdout.decode().strip() == str(folder)


@pytest.mark.exhaustive
def test_missing_go_gets_an_install_hint(tmp_path: Path) -> None:
    environ = {"XDG_CACHE_HOME": str(tmp_path), "PATH": ""}

    run = subprocess.run([sys.executable, BUILD], env=environ, capture_output=True, check=False)

    assert run.returncode == 1
    assert b"install Go 1.27 or newer" in run.stderr
    assert VARIABLE.encode() in run.stderr


@pytest.mark.exhaustive
def test_failed_build_leaves_no_binaries(tmp_path: Path) -> None:
    go = tmp_path / "bin" / "go"
    go.parent.mkdir()
    go.write_text("#!/bin/sh\nexit 3\n", encoding="utf-8")
    go.chmod(0o755)
    environ = {"XDG_CACHE_HOME": str(tmp_path), "PATH": f"{go.parent}{os.pathsep}/bin"}

    run = subprocess.run([sys.executable, BUILD], env=environ, capture_output=True, check=False)

    assert run.returncode == 1
    assert run.stderr.startswith(b"Building etcd")
    assert b"Building the test control plane failed" in run.stderr
    assert find_binaries(environ=environ) is None
    assert [path.name for path in (tmp_path / "springtide").iterdir()] == [
        f"{cache_dir(environ).name}.lock"
    ]


def test_the_version_is_the_one_that_the_module_pins() -> None:
    module = (MODULE / "go.mod").read_text(encoding="utf-8")

    assert f"k8s.io/kubernetes v{KUBERNETES}" in module
