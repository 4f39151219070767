"""Package the chart, optionally with a default image."""

import argparse
import json
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Final

from tools.chart import CHART
from tools.kubectl import helm_path

NO_REPOSITORY: Final = '\n  repository: ""\n'


def package(folder: Path, repository: str) -> None:
    with tempfile.TemporaryDirectory() as scratch:
        chart = shutil.copytree(CHART, Path(scratch, CHART.name))
        # Editing the text keeps the comments, which `helm show values` prints.
        values = chart / "values.yaml"
        before, after = values.read_text("utf-8").split(NO_REPOSITORY)
        values.write_text(f"{before}\n  repository: {json.dumps(repository)}\n{after}", "utf-8")
        subprocess.run([helm_path(), "package", chart, "--destination", folder], check=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--repository", default="", help="the default of image.repository")
    options = parser.parse_args()
    package(options.folder, options.repository)
