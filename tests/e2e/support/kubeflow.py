"""Runs Kubeflow's Training Operator and MPI Operator, without their webhooks."""

import os
import shutil
import tempfile
from pathlib import Path

from tests.e2e.support.autoscaler.addons import install_crds, isolation
from tests.e2e.support.webhooks import WEBHOOKS

_CERTIFICATES = Path(tempfile.gettempdir(), "k8s-webhook-server", "serving-certs")
"""The Training Operator has no option for another folder."""


def start_kubeflow(plane):
    install_crds(plane, sorted(Path(os.environ["KUBEFLOW_CRDS"]).glob("*.yaml")))
    plane.create("/api/v1/namespaces", {"metadata": {"name": "kubeflow"}})

    # The Training Operator starts no controller before it has found these.
    secret = {"metadata": {"name": "training-operator-webhook-cert"}}
    plane.create("/api/v1/namespaces/kubeflow/secrets", secret)
    webhooks = {"metadata": {"name": "validator.training-operator.kubeflow.org"}}
    plane.create(f"{WEBHOOKS}/validatingwebhookconfigurations", webhooks)
    _CERTIFICATES.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(plane.layout.file("tls.pem"), _CERTIFICATES / "tls.crt")
    shutil.copyfile(plane.layout.file("tls.key"), _CERTIFICATES / "tls.key")

    training = ["--enable-scheme=pytorchjob", "--enable-scheme=tfjob"]
    for name, flags in (
        ("TRAINING_OPERATOR", training),
        ("MPI_OPERATOR", ["--lock-namespace=kubeflow"]),
    ):
        command = [*isolation(plane), os.environ[name], *flags]
        plane.processes.start(
            name.lower(), command, environ={"KUBECONFIG": plane.kubeconfig("admin")}
        )
