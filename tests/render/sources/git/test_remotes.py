"""Test which addresses name the same repository."""

import pytest

from kagent_render.sources.git.remotes import Match, match_repository, to_http_url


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


@pytest.mark.parametrize(
    ("address", "url"),
    [
        ("git@host:Team/repo.git", "https://host/Team/repo.git"),
        ("host:/team/repo", "https://host/team/repo"),
        ("ssh://git@host:2222/team/repo", "https://host/team/repo"),
        ("ssh://git@ssh.github.com:443/team/repo", "https://github.com/team/repo"),
        ("git@ssh.dev.azure.com:v3/org/team/repo", "https://dev.azure.com/org/team/_git/repo"),
        ("http://user:pass/word@host:8080/team/repo", "http://host:8080/team/repo"),
        ("/srv/git/repo.git", ""),
        ("", ""),
    ],
)
def test_url_for_a_manifest(address: str, url: str) -> None:
    assert to_http_url(address) == url
