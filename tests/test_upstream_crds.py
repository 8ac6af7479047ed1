"""The CRD downloader keeps only files that match their checksum."""

import hashlib
from pathlib import Path

import pytest

from scripts.upstream_crds import download

CHECKSUMS = {"crd.yaml": hashlib.sha256(b"expected").hexdigest()}


def test_verified_file_is_downloaded_once(tmp_path: Path) -> None:
    (tmp_path / "crd.yaml").write_text("expected")
    download(tmp_path.as_uri(), CHECKSUMS, tmp_path / "out")
    (tmp_path / "crd.yaml").unlink()
    download(tmp_path.as_uri(), CHECKSUMS, tmp_path / "out")
    assert (tmp_path / "out/crd.yaml").read_text() == "expected"


def test_file_with_the_wrong_checksum_is_not_saved(tmp_path: Path) -> None:
    (tmp_path / "crd.yaml").write_text("tampered")
    with pytest.raises(SystemExit, match="checksum"):
        download(tmp_path.as_uri(), CHECKSUMS, tmp_path / "out")
    assert list((tmp_path / "out").iterdir()) == []
