"""Print the requirements of the given extras without the renderer's, for the runtime image's locks."""

import sys
import tomllib
from pathlib import Path

if __name__ == "__main__":
    project = tomllib.loads((Path(__file__).parents[1] / "pyproject.toml").read_text())["project"]
    for extra in sys.argv[1:]:
        for requirement in project["optional-dependencies"][extra]:
            if not requirement.startswith(project["name"]):
                print(requirement)
