"""Compares an answer of the page with the output of `why`."""

import json
import re

SHOWN_FIELDS = "job", "verdict", "answer", "evidence", "advice", "provisional"
_TERMINAL_ONLY = re.compile(
    r"Whatwouldhelp:|See-owide\.|\d+warnings?about.*see--warnings\.|\d\.|Thereisnopendingpodtoexplain\."
)


def _words(text):
    """A paragraph may be wrapped at a hyphen."""
    return "".join(text.split())


def assert_same_answers(page, table, json_output):
    report = json.loads(json_output)
    assert [[job[field] for field in SHOWN_FIELDS] for job in page["jobs"]] == [
        [job[field] for field in SHOWN_FIELDS] for job in report["jobs"]
    ]
    assert page["problems"] == report["problems"]
    assert page["waiting"] == (report["waiting"] or {}).get("total", 0)
    if page["waiting"]:
        return  # The terminal has a table of those.

    # What remains of the text are its problems, and what only a terminal needs.
    rest = _words(table.partition("\nIncomplete:")[0])
    texts = []
    for answer in page["answers"]:
        texts += [answer["headline"], *answer["evidence"]]
        texts += [item[field] for item in answer["advice"] for field in ("text", "command")]
    texts += page["notes"]
    for text in map(_words, texts):
        assert text in rest
        rest = rest.replace(text, "", 1)
    assert not _TERMINAL_ONLY.sub("", rest)
