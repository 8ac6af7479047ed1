"""Test which addresses name the same repository."""

import pytest

from kagent_render.sources.git.remotes import Match, match_repository


@pytest.mark.parametrize(
    ("url", "own", "match"),
    [
        ("https://host/team/repo", "ssh://git@host:2222/team/repo.git", Match.SAME),
        ("https://host:8443/Team/repo.git/", "git@host:team/repo", Match.SAME),
        ("https://host:443/team/repo", "https://user:token@host/team/repo", Match.SAME),
        ("https://host/1/repo", "git@host:1/repo", Match.SAME),
        ("https://github.com/team/repo", "ssh://git@ssh.github.com:443/team/repo", Match.SAME),
        ("https://dev.azure.com/org/team/_git/repo", "git@ssh.dev.azure.com:v3/org/team/repo", Match.SAME),
        ("https://host/scm/team/repo.git", "ssh://git@host:7999/team/repo.git", Match.SAME),
        ("https://host:8443/team/repo", "https://host/team/repo", Match.SAME_NAME),
        ("https://evil/x@host/team/repo", "https://host/team/repo", Match.SAME_NAME),
        ("https://host/other/repo", "https://host/team/repo", Match.OTHER),
        ("https://host/team/repo", "", Match.UNKNOWN),
    ],
)
def test_addresses(url: str, own: str, match: Match) -> None:
    assert match_repository(url, [own]) is match
    assert match_repository(own, [url]) is match
