"""Review a change between two sets of objects."""

from tests.review.access.objects import (
    Json,
)
from tests.review.access.scenarios import (
    BASE,
)
from tests.review.inventory.repository import Repository


def review(repo: Repository, base: Json, edit: Json) -> Json:
    repo.write({name: content for name, content in (BASE | base).items() if content is not None})
    repo.commit()
    repo.write(edit)
    result: Json = repo.run("diff").json
    assert result["risky"] == bool(result["risks"])
    return result
