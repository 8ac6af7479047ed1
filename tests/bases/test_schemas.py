"""The Argo CD and Flux examples are valid against the upstream CRDs."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.gitops import argocd, flux
from tests.oracle_crd import CrdOracle
from tests.support import REPOSITORY, go_module

pytestmark = pytest.mark.oracle

ARGO_CD = (*argocd.MODULE, "manifests/crds")
KUSTOMIZE_CONTROLLER = ("github.com/fluxcd/kustomize-controller", "v1.7.3", "config/crd/bases")
SOURCE_CONTROLLER = (*flux.SOURCE_MODULE, "config/crd/bases")

CRDS = {
    ("argoproj.io/v1alpha1", "Application"): (*ARGO_CD, "application-crd.yaml"),
    ("argoproj.io/v1alpha1", "AppProject"): (*ARGO_CD, "appproject-crd.yaml"),
    ("kustomize.toolkit.fluxcd.io/v1", "Kustomization"): (
        *KUSTOMIZE_CONTROLLER,
        "kustomize.toolkit.fluxcd.io_kustomizations.yaml",
    ),
    ("source.toolkit.fluxcd.io/v1", "GitRepository"): (
        *SOURCE_CONTROLLER,
        "source.toolkit.fluxcd.io_gitrepositories.yaml",
    ),
}


def objects() -> Iterator[tuple[str, Any]]:
    """Yield the example objects whose kind is in `CRDS`."""
    for top in ("argocd", "flux"):
        for path in sorted((REPOSITORY / "examples/cluster" / top).rglob("*.yaml")):
            for value in yaml.safe_load_all(path.read_text()):
                if (value["apiVersion"], value["kind"]) in CRDS:
                    yield f"{path.relative_to(REPOSITORY)}: {value['kind']}", value


OBJECTS = dict(objects())


@pytest.fixture(scope="module")
def oracle() -> Iterator[CrdOracle]:
    with CrdOracle() as running:
        yield running


@pytest.mark.parametrize("name", OBJECTS)
def test_example_object_is_valid(name: str, oracle: CrdOracle) -> None:
    value = OBJECTS[name]
    module, version, directory, file = CRDS[value["apiVersion"], value["kind"]]
    crd = Path(go_module(module, version)) / directory / file
    verdict = oracle.validate(str(crd), value["apiVersion"].rpartition("/")[2], value)
    assert not verdict.refused, verdict


def test_every_crd_has_an_example() -> None:
    assert {(value["apiVersion"], value["kind"]) for value in OBJECTS.values()} == CRDS.keys()
