from __future__ import annotations

from kagent_render.api.hub import GitSource, S3Source
from kagent_render.artifacts.fetch import FetchProgress


def test_progress_counts_bytes_and_names_last_pending_source() -> None:
    messages: list[str] = []
    shares: list[float] = []

    def record(message: str, share: float) -> None:
        messages.append(message)
        shares.append(share)

    progress = FetchProgress(5, record)
    slow = GitSource("https://git.example.com/skills.git", "0" * 40)
    for key in "abcd":
        progress.begin(S3Source("bucket", key, "1"))
    progress.begin(slow)
    progress.add_bytes(2048)
    assert messages[-1] == "Fetching artifacts: 0 of 5, 2.0 KiB"
    for key in "abcd":
        progress.end(S3Source("bucket", key, "1"))
    assert messages[-1] == (
        "Fetching artifacts: 4 of 5, 2.0 KiB, waiting for"
        f" `https://git.example.com/skills.git` at `{'0' * 12}`"
    )
    assert shares[-1] == 0.8
    progress.end(slow)
    assert messages[-1] == "Fetching artifacts: 5 of 5, 2.0 KiB"
