"""Sweeps: one function performed on many jobs, in this process, on several, or on a Dask cluster.

The answers come in the order in which they are ready. What is performed, and why, is the caller's
business; here is decided only where. Whoever stops listening ends the work: no process is left.
"""

from springtide.edge.sweep.errors import (
    DaskConfigError,
    DaskUnreachableError,
    MissingPackageError,
    SweepError,
    WorkerDiedError,
)
from springtide.edge.sweep.local import InProcessSweep, ProcessSweep
from springtide.edge.sweep.port import NamedJob, Sweep
from springtide.edge.sweep.remote import DaskSweep

__all__ = [
    "DaskConfigError",
    "DaskSweep",
    "DaskUnreachableError",
    "InProcessSweep",
    "MissingPackageError",
    "NamedJob",
    "ProcessSweep",
    "Sweep",
    "SweepError",
    "WorkerDiedError",
]
