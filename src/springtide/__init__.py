"""Springtide lets a GPU or NPU cluster on Kubernetes follow its load.

Decisions are pure functions over immutable records; files, clocks and sockets are injected. The
import contracts in `pyproject.toml` enforce the layers.
"""

import sys

from springtide._compat import AliasFinder

__all__ = ["__version__"]

__version__ = "0.7.0"

sys.meta_path.insert(0, AliasFinder)
