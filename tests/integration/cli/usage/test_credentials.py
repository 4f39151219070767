"""The token and the headers that `usage` sends to a Prometheus, and what it says of a refusal."""

import json
from urllib.parse import quote

import pytest

from springtide.apps.usage.samples.source import label_matchers
from springtide.cli.main import run
from tests.support.builders.measured_week import week_cluster
from tests.support.fakes.prometheus_api import FakePrometheus, PromReply, prometheus

TOKEN, HEADERS = "SPRINGTIDE_PROMETHEUS_TOKEN", "SPRINGTIDE_PROMETHEUS_HEADERS"
SECRET = "s3cr3t/Zm9v=="


@pytest.fixture
def api():
    with prometheus(FakePrometheus()) as api:
        api.fails_with = PromReply(status=401, body=b"no org id\n")
        yield api


@pytest.fixture
def usage(tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv(TOKEN, raising=False)
    monkeypatch.delenv(HEADERS, raising=False)
    (tmp_path / "cluster.json").write_text(json.dumps(week_cluster()))

    def output(address, *flags, **environment):
        for name, value in environment.items():
            monkeypatch.setenv(name, value)
        code = run(["usage", "cluster.json", "-v", "9", "--prometheus", address, *flags])
        text = " ".join("".join(capsys.readouterr()).split())
        assert "s3cr3t" not in text
        return code, text

    return output


def sent(api):
    return {name.lower(): value for name, value in api.headers[0].items()}


def test_environment_gives_the_token_and_the_headers(usage, api, monkeypatch):
    monkeypatch.setenv(TOKEN, SECRET)
    monkeypatch.setenv(HEADERS, "X-Scope-OrgID: a|b\nX-Other:1")

    usage(api.url)

    expected = {"authorization": f"Bearer {SECRET}", "x-scope-orgid": "a|b", "x-other": "1"}
    assert expected.items() <= sent(api).items()


def test_files_replace_the_environment(usage, api, monkeypatch, tmp_path):
    monkeypatch.setenv(TOKEN, "old")
    monkeypatch.setenv(HEADERS, "X-Old: 1")
    (tmp_path / "token").write_text(f"{SECRET}\n")
    (tmp_path / "headers").write_bytes(b"\xef\xbb\xbfX-Scope-OrgID: a\r\n\r\n")

    usage(api.url, "--prometheus-token-file=token", "--prometheus-headers-file=headers")

    headers = sent(api)
    assert (headers["authorization"], headers["x-scope-orgid"]) == (f"Bearer {SECRET}", "a")
    assert "x-old" not in headers


@pytest.mark.parametrize(
    ("status", "body", "message"),
    [
        (401, "no org id\n", '(http_401): "no org id". Set a bearer token'),
        (403, f"<h1>Token {SECRET}\x1b[2J expired</h1>", '"Token ***'),
        (401, f"/login?auth=Bearer%20{quote(SECRET, safe='')}", "Bearer%20***"),
        (200, json.dumps({"status": "error", "errorType": "x", "error": f"a\n{SECRET}"}), "***"),
        (429, "too many outstanding requests", '"too many outstanding requests". Check'),
        (
            400,
            json.dumps({"status": "error", "errorType": "bad_data", "error": SECRET}),
            "(bad_data): ***",
        ),
        (502, "word " * 500, 'word ...".'),
        (404, "", "rejected by a proxy or another server. Check --prometheus."),
    ],
)
def test_refusal_is_quoted_without_the_secrets(usage, api, status, body, message):
    api.fails_with = PromReply(status=status, body=body.encode())

    code, text = usage(api.url, **{TOKEN: SECRET})

    assert code == 1
    assert message in text
    assert "\x1b" not in text


def test_password_is_not_quoted_as_it_was_sent(usage, api):
    api.fails_with = PromReply(status=401, body=b"bad Basic bWU6czNjcjN0")

    _, text = usage(api.url.replace("//", "//me:s3cr3t@"))

    assert sent(api)["authorization"] == "Basic bWU6czNjcjN0"
    assert '"bad Basic ***"' in text


@pytest.mark.parametrize(
    ("environment", "flags", "message"),
    [
        ({TOKEN: f"Bearer {SECRET}"}, [], "must contain only the token"),
        ({HEADERS: SECRET}, [], "line 1: write one `Name: value`"),
        ({HEADERS: f"A: 1\nB: {SECRET}\u00e9"}, [], "line 2: write one"),
        ({HEADERS: "A: 1\na: 2"}, [], "line 2: the header a is set already"),
        ({TOKEN: SECRET, HEADERS: "Authorization: x"}, [], "or the header Authorization"),
        ({}, ["--prometheus-token-file", SECRET], "--prometheus-token-file cannot be read"),
        ({}, ["--prometheus-token-file", "/dev/null"], "must contain only the token"),
        ({}, ["--prometheus-headers-file", "/dev/zero"], "larger than 64 KiB"),
        ({}, ["--prometheus-matcher", "prod"], "pass matchers such as cluster=prod"),
        ({}, ["--prometheus-matcher", "a=b", "--prometheus-query", "up"], "Put it in the query"),
        ({}, ["--by", "label:"], "has no valid key"),
    ],
)
def test_bad_setting_is_refused_before_any_query(usage, api, environment, flags, message):
    code, text = usage(api.url, *flags, **environment)

    assert (code, api.queries) == (2, [])
    assert message in text


@pytest.mark.parametrize(
    ("address", "environment", "message"),
    [
        ("monitoring/prometheus:9090", {TOKEN: SECRET}, "passes no token on to a Service"),
        ("monitoring/prometheus:9090", {HEADERS: "Impersonate-User: x"}, "is for the API server"),
        ("http://me:pw@127.0.0.1:1", {TOKEN: SECRET}, "or a user and password"),
    ],
)
def test_credentials_must_suit_the_address(usage, address, environment, message):
    code, text = usage(address, **environment)

    assert code == 2
    assert message in text


@pytest.mark.parametrize(
    ("text", "matchers"),
    [
        ("cluster=prod", 'cluster="prod"'),
        ('{cluster=~"a|b", env!="x,\\"y"}', 'cluster=~"a|b", env!="x,\\"y"'),
        ("a=~x.*, b!=", 'a=~"x.*", b!=""'),
        ('a="b"} or up{c="d"', ""),
        ("a=b} or vector(1) #", 'a="b} or vector(1) #"'),
        ("a=b\\", ""),
        ("", ""),
    ],
)
def test_matchers_stay_matchers(text, matchers):
    assert label_matchers(text) == matchers
