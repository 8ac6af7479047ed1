"""Write a modified Git tree with `git fast-import`.

This lets us commit rendered output without touching the user's working tree or index. `fast-import` can only
create a tree as part of a commit, so we write a temporary commit that no ref points to, and return its tree.
The commands are described in git-fast-import(1).
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from kagent_render.sources.git.command import GitRunner


def write_tree(git: GitRunner, base: str | None, changes: Mapping[str, bytes | None]) -> str:
    """Apply `changes` to the files of the commit `base`, and return the new tree's ID.

    `changes` maps each path to its new content, or to None to delete it. An entry that is in the way is
    replaced. No ref is updated, so an interrupted write is harmless.

    Raises:
        GitCommandError: An object cannot be read or written.
    """
    stream = [b"commit refs/kagent-render/scratch\nmark :1\ncommitter <> 0 +0000\ndata 0\n"]
    if base is not None:
        stream.append(b"from %s\n" % base.encode())
    for path, content in changes.items():
        # Quotes, backslashes and line breaks become octal escapes, so that a path cannot inject a command.
        quoted = re.sub(rb'["\\\n]', lambda found: b"\\%03o" % ord(found[0]), path.encode())
        if content is None:
            stream.append(b'D "%s"\n' % quoted)
        else:
            stream.append(b'M 644 inline "%s"\ndata %d\n%s\n' % (quoted, len(content), content))
    # Git does not create a ref that was reset to nothing.
    stream.append(b"\nget-mark :1\nreset refs/kagent-render/scratch\n")
    commit = git.run("fast-import", "--quiet", stdin=b"".join(stream)).text
    return git.run("rev-parse", f"{commit}^{{tree}}").text
