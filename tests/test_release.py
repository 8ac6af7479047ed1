"""The distributions are complete, and a package index would accept them."""

import email
import os
import re
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest

from tests.support import REPOSITORY

pytestmark = pytest.mark.process


@pytest.fixture(scope="module")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("dist")
    command = [sys.executable, "-m", "hatchling", "build", "--directory", str(directory)]
    subprocess.run(command, cwd=REPOSITORY, check=True, capture_output=True)
    return directory


def test_metadata_suits_the_publishing_action(dist: Path) -> None:
    with zipfile.ZipFile(next(dist.glob("*.whl"))) as wheel:
        (name,) = (name for name in wheel.namelist() if name.endswith(".dist-info/METADATA"))
        texts = [wheel.read(name)]
    with tarfile.open(next(dist.glob("*.tar.gz"))) as sdist:
        (name,) = (name for name in sdist.getnames() if name.endswith("/PKG-INFO"))
        file = sdist.extractfile(name)
        assert file is not None
        texts.append(file.read())
    for text in texts:
        assert email.message_from_bytes(text)["Metadata-Version"] == "2.4"  # the newest that Twine 6 accepts
        assert not re.search(rb"\]\((?!https://)", text), "a relative link breaks on a package index"
        assert re.search(rb"\nProject-URL: Repository, https://github\.com/[\w-]+/kagent-gitops\n", text)


def test_source_distribution_has_the_manifests(dist: Path) -> None:
    with tarfile.open(next(dist.glob("*.tar.gz"))) as sdist:
        names = {name.partition("/")[2] for name in sdist.getnames()}
    expected = {path.relative_to(REPOSITORY).as_posix() for path in REPOSITORY.glob("kustomize/**/*.yaml")}
    assert expected
    assert expected <= names


def test_wheel_has_every_package_and_no_placeholder_link(dist: Path) -> None:
    with zipfile.ZipFile(next(dist.glob("*.whl"))) as wheel:
        packages = {name.partition("/")[0] for name in wheel.namelist() if name.endswith(".py")}
        assert packages == {path.parent.name for path in REPOSITORY.glob("kagent_*/__init__.py")}
        # The first release step fills in the metadata's link, but changes no file in a package.
        files = [name for name in wheel.namelist() if not name.endswith(".dist-info/METADATA")]
        assert [name for name in files if b"OWNER/kagent" in wheel.read(name)] == []


def test_runtime_stays_on_the_base_that_survives_a_restore_on_arm() -> None:
    containerfile = (REPOSITORY / "images/runtime/Containerfile").read_text()
    assert re.search(r"^ARG PYTHON_IMAGE=\S+-bookworm$", containerfile, re.MULTILINE)


@pytest.mark.parametrize("image", ["apply", "render", "runtime"])
def test_bytecode_of_an_image_survives_new_modification_times(image: str, tmp_path: Path) -> None:
    containerfile = (REPOSITORY / "images" / image / "Containerfile").read_text()
    (options,) = set(re.findall(r"python -m compileall (.*?) (?:/opt|-x|-i) ?", containerfile))
    source = tmp_path / "sample.py"
    source.write_text("VALUE = 1\n")
    # A base image may come with bytecode that depends on the time, which must be replaced too.
    for arguments in ("-q", options):
        subprocess.run([sys.executable, "-m", "compileall", *arguments.split(), source], check=True)
    os.utime(source, (0, 0))
    command = [sys.executable, "-B", "-v", "-c", "import sample"]
    imports = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True).stderr
    assert re.search(r"code object from '.*sample\S*\.pyc'", imports)
