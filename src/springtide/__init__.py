"""Springtide lets a GPU or NPU cluster on Kubernetes follow its load.

Decisions are pure functions over immutable records; files, clocks and sockets are injected. The
import contracts in `pyproject.toml` enforce the layers.
"""

__all__ = ["__version__"]

__version__ = "0.8.0"
