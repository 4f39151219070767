"""Runs a report on objects in a file."""

import json

from springtide.cli.main import run


class Reports:
    def __init__(self, folder, capsys):
        self._path = folder / "input.json"
        self._capsys = capsys

    def text(self, command, objects, *options):
        """Return the exit code and the output."""
        self._path.write_text(json.dumps({"kind": "List", "items": objects}))
        code = run([command, "-f", str(self._path), *options])
        captured = self._capsys.readouterr()
        assert code < 2, captured.err
        return code, captured.out

    def json(self, command, objects, *options):
        code, text = self.text(command, objects, "-o", "json", *options)
        return code, json.loads(text)

    def page(self, objects):
        """Return the sections of the exported page."""
        path = self._path.with_name("page.html")
        self.text("ui", objects, "--export", str(path))
        return json.loads(path.read_text().split('application/json">')[1].split("</script>")[0])

    def job(self, objects, *options):
        """Return the verdict on the only job."""
        (job,) = self.json("why", objects, *options)[1]["jobs"]
        return job
