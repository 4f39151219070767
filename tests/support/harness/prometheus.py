"""Runs a real Prometheus that scrapes fixed metrics."""

import asyncio
import json
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from springtide.replicas.prometheus import InstantVector, PrometheusClient, PrometheusConfig
from tests.support.fakes.metrics_exporter import serve_metrics
from tests.support.harness.adapter import E
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port


@contextmanager
def real_prometheus(
    program: str, folder: Path, text: str, *, interval: str = "200ms", honor_labels: bool = False
) -> Iterator[str]:
    """Run a real Prometheus that has scraped the metrics in `text`."""
    port = free_port()
    with serve_metrics(text) as target:
        scrape = {
            "job_name": "pods",
            "scrape_interval": interval,
            "scrape_timeout": interval,
            "honor_labels": honor_labels,
            "static_configs": [{"targets": [target]}],
        }
        folder.joinpath("prometheus.json").write_text(json.dumps({"scrape_configs": [scrape]}))
        process = subprocess.Popen(
            [
                program,
                f"--config.file={folder / 'prometheus.json'}",
                f"--storage.tsdb.path={folder / 'data'}",
                f"--web.listen-address=127.0.0.1:{port}",
            ],
            stderr=subprocess.DEVNULL,
        )
        try:
            url = f"http://127.0.0.1:{port}"
            eventually(lambda: has_scraped(url), lambda is_scraped: is_scraped)
            yield url
        finally:
            process.kill()
            process.wait()


def has_scraped(url: str) -> bool:
    """Return whether a Prometheus has samples."""
    try:
        with urllib.request.urlopen(f"{url}/api/v1/query?query={E}", timeout=5) as response:
            return bool(json.load(response)["data"]["result"])
    except OSError:
        return False


def run_query(url: str, query: str) -> InstantVector:
    async def work() -> InstantVector:
        async with PrometheusClient(PrometheusConfig(url=url)) as client:
            return await client.query(query)

    return asyncio.run(work())
