from tests.render.conftest import (
    committed,
    incident,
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
    "mixed",
    "plain_team",
    "platform",
    "rendered_platform",
    "rendered_team",
    "team",
]
