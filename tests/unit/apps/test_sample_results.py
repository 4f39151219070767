"""Decodes what a store may answer to the queries of measured use."""

import json
from urllib.parse import urlencode

import numpy as np
import pytest

from springtide.apps.usage.samples.exporters import METRICS
from springtide.apps.usage.samples.queries import Queries
from springtide.apps.usage.samples.results import ResultDecoder
from springtide.replicas.prometheus import MalformedQueryResultError


def decode(*values, indent=None):
    result = [{"metric": {"UUID": str(n)}, "values": each} for n, each in enumerate(values)]
    body = {"status": "success", "data": {"resultType": "matrix", "result": result}}
    decoder = ResultDecoder(Queries("", "", "").labels)
    return decoder.decode(json.dumps(body, indent=indent).encode(), 200, 0)[0]


@pytest.mark.parametrize("indent", [None, 1])
def test_each_series_keeps_its_points(indent):
    same, odd = [[1, "1"], [2, "0.5"]], [[1.5, "NaN"], [2, "+Inf"], [3, "-Inf"], [4, "1e+02"]]
    values = [same, same, [], odd, same] * 100

    result = decode(*values, indent=indent)

    assert [each.device for each in result.series] == [f"{n}/" for n in range(500) if values[n]]
    assert result.counts.tolist() == [len(each) for each in values if each]
    np.testing.assert_equal(result.points, [(t, float(v)) for each in values for t, v in each])


@pytest.mark.parametrize("values", [[[1]], [[1, "busy"]], [[1, "1|2"]], None, {}])
def test_malformed_points_are_an_error(values):
    with pytest.raises(MalformedQueryResultError):
        decode([[1, "1"]], values)


def test_queries_across_an_upgrade_fit_the_request_line_of_a_proxy():
    found = [metric for metric in METRICS if metric.name.startswith("DCGM")]
    first, later = (Queries("", 'cluster="prod"', "team", each) for each in (METRICS, found))

    queries = first.peaks(25200), later.current(600), later.present(), later.work(600)

    assert max(len(urlencode({"query": query})) for query in queries) < 8000
