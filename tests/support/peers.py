"""Programs that the project tests with but does not build. A variable gives the path of each file."""

import os

PEERS = {
    "hami": ("HAMI_SCHEDULER", "HAMI_CHART"),
    "hami_plugin": ("HAMI_DEVICE_PLUGIN", "MOCK_NVML"),
    "cluster_autoscaler": ("CLUSTER_AUTOSCALER",),
    "patched_autoscaler": ("CLUSTER_AUTOSCALER_WITH_EXTENDERS",),
    "externalgrpc": ("EXTERNALGRPC_SERVER",),
    "volcano": ("VOLCANO_SCHEDULER", "VOLCANO_CONTROLLER_MANAGER", "VOLCANO_CRDS"),
    "kueue": ("KUEUE",),
    "kubeflow": ("TRAINING_OPERATOR", "MPI_OPERATOR", "KUBEFLOW_CRDS"),
    "cert_manager": ("CERT_MANAGER",),
}
"""The variables of each peer. Its name is also the marker of the tests that need it."""


def unset_variables(peer: str) -> list[str]:
    return [name for name in PEERS[peer] if not os.environ.get(name)]
