"""Write the table of workload kinds as the JSON that Springtide loads: `python tools/kind_table.py`.

This imports nothing of Springtide's, which cannot start without that file.
"""

import json
from pathlib import Path

import yaml

SOURCE = Path(__file__).resolve().parents[1] / "src/springtide/wire/k8s/controllers/table.yaml"
TARGET = SOURCE.with_suffix(".json")


def table_json() -> str:
    rows = yaml.safe_load(SOURCE.read_text("utf-8"))
    return "[\n" + ",\n".join(json.dumps(row, separators=(",", ":")) for row in rows) + "\n]\n"


if __name__ == "__main__":
    TARGET.write_text(table_json(), "utf-8")
