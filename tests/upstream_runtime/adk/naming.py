"""Print the input names that google-adk accepts. This script runs in the ADK environment."""

from __future__ import annotations

import json
import sys

from google.adk.agents import LlmAgent


def is_accepted(name: str) -> bool:
    try:
        LlmAgent(name=name, model="any")
    except ValueError:
        return False
    return True


if __name__ == "__main__":
    json.dump([name for name in json.load(sys.stdin) if is_accepted(name)], sys.stdout)
