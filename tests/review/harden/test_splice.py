from typing import Any

import pytest
import yaml

from kagent_review.harden.splice import set_field


@pytest.mark.parametrize(
    ("before", "field", "value", "after"),
    [
        ("", "a", 1, "a: 1\n"),
        ("---\n# none", "a", 1, "---\n# none\na: 1\n"),
        ("# é🙂\na:   false   # why\n", "a", True, "# é🙂\na:   true   # why\n"),
        (
            "a:\n    b: 1  # one\n\n# next\nz: 1\n",
            "a c",
            2,
            "a:\n    b: 1  # one\n    c: 2\n\n# next\nz: 1\n",
        ),
        ("a: {} # none\nz: 1", "a b", "on", 'a: # none\n  b: "on"\nz: 1'),
        ("a:\n  # none\nz: 1\n", "a b", 1, "a:\n  b: 1\n  # none\nz: 1\n"),
        ("a:\nz: 1\n", "a", ["x"], "a: [x]\nz: 1\n"),
        ("a: { b: 1 }\n", "a c d", 2, "a: { b: 1, c: {d: 2} }\n"),
        ("a: [x, # one\n  ]\n", "a -", "z", "a: [x, z # one\n  ]\n"),
        ("a:\n- x\nz: 1\n", "a -", "w", "a:\n- x\n- w\nz: 1\n"),
        ("a:\n  - x\n", "a -", {"b": ["c"]}, "a:\n  - x\n  - b:\n      - c\n"),
        ("a:\n- v\n- w # why\n- x\n", "a", ["x"], "a:\n# why\n- x\n"),
        ("a: |\n  # text\n\n", "b", 1, "a: |\n  # text\nb: 1\n\n"),
        ("a: |\n  b: 1 # one\nz: 1\n", "a c", 2, "a: |\n  b: 1 # one\n  c: 2\nz: 1\n"),
        ("a: &x 1\nb:\n  c: *x\n", "b d", 2, "a: &x 1\nb:\n  c: *x\n  d: 2\n"),
        ('{"a": 1}', "b", ["x"], '{"a": 1, "b": ["x"]}'),
    ],
)
def test_only_the_field_changes(before: str, field: str, value: Any, after: str) -> None:
    assert set_field(before, 1, tuple(field.split()), value) == after


@pytest.mark.parametrize(
    "text",
    [
        "a: &x {c: 1}\nz: *x",
        "z: &x {c: 1}\na: *x",
        "z: &x {a: {c: 1}}\n<<: *x",
        "a: 'c: 1'",
        "a: {b: [x, # why\n z]}",
        "a: [x]",
        "a: |\n  # none\n",
    ],
)
def test_edit_that_would_change_more_is_refused(text: str) -> None:
    with pytest.raises(yaml.YAMLError):
        set_field(text, 1, ("a", "b"), ["x"])
