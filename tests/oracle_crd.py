"""Validate custom resources against upstream CRDs, using the Kubernetes validation libraries.

    with CrdOracle() as oracle:
        verdict = oracle.validate("kagent.dev_modelconfigs.yaml", "v1alpha2", manifest)
    assert not verdict.refused, verdict
    verdict.defaulted["spec"]                  # nulls dropped, defaults filled in, unknown fields pruned

The whole manifest is validated, including its metadata. Share one oracle through a fixture, and mark the
tests that use it with `@pytest.mark.oracle`.
"""

from __future__ import annotations

import json
import subprocess
from dataclasses import dataclass
from typing import IO, TYPE_CHECKING, Any, Self

from tests.support import go_program, upstream_crd

if TYPE_CHECKING:
    from collections.abc import Mapping


@dataclass(frozen=True)
class Verdict:
    """The result of a create request with strict field validation.

    `errors` have the form `field: type: detail`. `unknown` lists the fields that the schema does not define.
    """

    errors: tuple[str, ...]
    unknown: tuple[str, ...]
    defaulted: Mapping[str, Any]

    @property
    def refused(self) -> bool:
        """Whether the object would not be stored."""
        return bool(self.errors or self.unknown)


class CrdOracle:
    """A context manager that runs `tests/oracles/crd`."""

    def __init__(self) -> None:
        self._process = subprocess.Popen(
            [str(go_program("crd"))], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )

    def validate(self, crd: str, version: str, manifest: Mapping[str, Any]) -> Verdict:
        """Validate `manifest` against one version of the upstream CRD in the file `crd`."""
        request = {"crd": str(upstream_crd(crd)), "version": version, "object": manifest}
        pipe = _open(self._process.stdin)
        pipe.write(json.dumps(request) + "\n")
        pipe.flush()
        response = json.loads(_open(self._process.stdout).readline())
        if problem := response.get("problem"):
            raise ValueError(problem)
        errors = tuple(f"{item['field']}: {item['type']}: {item['detail']}" for item in response["errors"])
        return Verdict(errors, tuple(response["unknown"]), response["defaulted"])

    def close(self) -> None:
        """End the process."""
        _open(self._process.stdin).close()
        _open(self._process.stdout).close()
        self._process.wait(timeout=10)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _open(pipe: IO[str] | None) -> IO[str]:
    assert pipe is not None
    return pipe
