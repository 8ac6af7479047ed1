"""Which files hold a root's capability records, and folders of which nobody knows whether they hold some."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from kagent_render.api.renderconfig import read_config
from kagent_render.fs import Listing, MemoryFiles, ReadError
from kagent_render.pipeline.records import find_record_files
from tests.manifests import told

_CONFIG = b"""\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec: {target: ate.dev/v1alpha1, capabilities: ["records/**/*.yaml"]}
"""


@dataclass(frozen=True)
class Unreadable(MemoryFiles):
    """Files in memory, and a folder beside them that cannot be read."""

    directory: str = field(default="")

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        listing = super().files(directory, hidden=hidden, without=without)
        return Listing(listing.paths, (ReadError(self.directory, "cannot be read: permission denied"),))


def test_a_directory_that_cannot_be_read_is_told_since_it_may_hold_a_record() -> None:
    contents = {"kagent-render.yaml": _CONFIG, "records/ours.yaml": b""}
    reader = Unreadable(contents, directory="records/theirs")
    config, faults = read_config(reader)
    assert config is not None, faults
    paths, faults = find_record_files(reader, config)
    assert paths == ["records/ours.yaml"]
    assert told(faults) == [("ConfigInvalid", None)]
    assert "`records/theirs`" in faults[0].message
