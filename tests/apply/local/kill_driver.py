"""Change actor states at random until killed. Arguments: `DIRECTORY SEED [BEHAVIOUR]`."""

from __future__ import annotations

import random
import sys
from pathlib import Path

from kagent_apply.local.database import ControlError
from tests.apply.local.calls import Client, template
from tests.apply.local.processes import open_program

NAMES = ("a", "b", "c", "d")


def note(client: Client, directory: Path, name: str) -> None:
    """Write a file in the actor's directory, and record outside it that the file must survive."""
    uid = client.get(name).metadata.uid
    data = client.control.directories.data(uid)
    (data / "partial").write_text(uid)
    (data / "partial").replace(data / "note")
    (directory / "noted" / uid).touch()


def move(client: Client, directory: Path, name: str, chosen: str) -> None:
    getattr(client, chosen)(name)
    if chosen == "resume":
        note(client, directory, name)


def main(directory: Path, seed: int, behaviour: str = "serve") -> None:
    dice = random.Random(seed)
    client = Client(open_program(directory, behaviour))
    if not (directory / "begun").exists():
        client.begin(template(KAGENT_NAME="agent"))
        (directory / "begun").touch()
    print("open", flush=True)
    while True:
        name = dice.choice(NAMES)
        chosen = dice.choices(("create", "resume", "suspend", "delete"), (4, 6, 4, 1))[0]
        try:
            move(client, directory, name, chosen)
        except ControlError as error:
            if error.code not in ("ALREADY_EXISTS", "NOT_FOUND", "FAILED_PRECONDITION"):
                raise


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]), *sys.argv[3:])
