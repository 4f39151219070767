"""The credential with which tests order a sidecar that runs as a plain process."""

from pathlib import Path
from typing import Final

from springtide.edge.http import bearer

TOKEN_FILE: Final = str(Path(__file__).with_suffix(".txt"))
AUTHORIZATION: Final = dict(bearer(TOKEN_FILE))
