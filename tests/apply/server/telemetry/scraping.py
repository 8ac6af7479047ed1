"""Read metrics through Prometheus's text format."""

from __future__ import annotations

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.parser import text_string_to_metric_families

from kagent_apply.server.telemetry.metrics import Metrics

Series = dict[tuple[str, tuple[tuple[str, str], ...]], float]


def new_metrics() -> Metrics:
    """Create an empty set of metrics."""
    return Metrics("1.2.3")


def parse_metrics(text: str) -> Series:
    """Parse a scrape into values keyed by name and labels."""
    return {
        (sample.name, tuple(sorted(sample.labels.items()))): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


def scrape(registry: CollectorRegistry) -> Series:
    """Scrape and parse a registry."""
    return parse_metrics(generate_latest(registry).decode())


def value(series: Series, name: str, **labels: str) -> float | None:
    """Return the value of one series, or None if it is absent."""
    return series.get((f"kagent_apply_{name}", tuple(sorted(labels.items()))))
