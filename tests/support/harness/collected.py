"""A pytest plugin that prints the ID and markers of each collected test, as a line of JSON."""

import json
import sys


def pytest_collection_finish(session):
    for item in session.items:
        markers = sorted({mark.name for mark in item.iter_markers()})
        sys.stdout.write(json.dumps([item.nodeid, markers]) + "\n")
