from tests.render.conftest import (
    committed,
    incident,
    june_team,
    mixed,
    plain_team,
    platform,
    rendered_platform,
    rendered_team,
    team,
)

__all__ = [
    "committed",
    "incident",
    "june_team",
    "mixed",
    "plain_team",
    "platform",
    "rendered_platform",
    "rendered_team",
    "team",
]
