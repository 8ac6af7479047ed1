"""Read the abilities that `show` reports."""

from tests.review.access.objects import (
    Json,
    show,
)
from tests.review.inventory.repository import Repository


def abilities(repo: Repository, *objects: Json) -> str:
    entries = []
    for entry in show(repo, *objects)["medic"]["abilities"]:
        marks = [mark for mark in ("approval", "assumed", "delegated") if entry[mark]]
        entries.append(" ".join([entry["ability"], *entry["namespaces"], *marks]))
    return "; ".join(entries)
