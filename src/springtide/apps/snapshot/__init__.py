"""Saving a cluster to one document: what `springtide snapshot` does between reading and writing."""

from springtide.apps.snapshot.run import SnapshotOptions, SnapshotResult, run

__all__ = ["SnapshotOptions", "SnapshotResult", "run"]
