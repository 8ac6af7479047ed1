"""For any input, the YAML reader returns JSON-compatible data or raises `YAMLInvalidError`."""

import json
import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from tests.render.sources.yaml_texts import PIECES, SCALARS, TextMaker

MANIFEST = b"""\
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: &meta {name: a, namespace: b}
spec:
  copy: *meta
  <<: {x: 1}
  systemPrompt: |
    text "quoted"
  tools:
  - mcp: {tools: [find, 'read', "see\\n"]}
"""


def check(data: bytes) -> None:
    positions = []
    try:
        for document in read_yaml(data):
            json.dumps(document.value, allow_nan=False)
            positions.append(document.locator.locate(("spec", "tools", 0)))
    except YAMLInvalidError as error:
        positions.append((error.line, error.column))
    assert all(line >= 1 and column >= 1 for line, column in positions)


@settings(max_examples=100, deadline=None)
@given(st.binary(max_size=64) | st.text(max_size=64).map(lambda text: text.encode("utf-8", "surrogatepass")))
def test_random_bytes(data: bytes) -> None:
    check(data)


@settings(max_examples=100, deadline=None)
@given(
    st.lists(
        st.sampled_from([*PIECES, *SCALARS, "---\n", "...\n", "%TAG ! x\n", "kind: Secret\n"]), max_size=20
    )
)
def test_random_yaml_fragments(pieces: list[str]) -> None:
    check("".join(pieces).encode())


@pytest.mark.parametrize("seed", range(4))
def test_mutated_manifest(seed: int) -> None:
    rng = random.Random(seed)
    for _ in range(400):
        data = bytearray(MANIFEST)
        for _ in range(rng.randrange(1, 5)):
            at = rng.randrange(len(data))
            data[at : at + rng.randrange(4)] = rng.choice(
                [b"", b"\x00", b"\xff", b"{", b"*", b"&meta ", b"\t"]
            )
        check(bytes(data))


@pytest.mark.parametrize("seed", range(3))
def test_generated_documents(seed: int) -> None:
    maker = TextMaker(seed)
    for _ in range(500):
        check(maker.text().encode())
