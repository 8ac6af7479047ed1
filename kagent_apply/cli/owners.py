"""What the commands that reach other users' conversations share: `--owner`, and the report of gaps.

A list without a namespace covers only what the access policy allows. A command that just shows it warns about
the rest. One that changes instances fails instead, because its success would claim that all were changed.
"""

from __future__ import annotations

from typing import Final

import click

from kagent_apply.api.end_users import END_USER_FORMAT, is_end_user
from kagent_apply.api.gaps import Gaps
from kagent_apply.errors import RequestError
from kagent_apply.model.owner import Owner
from kagent_render.common.console.errors import print_message
from kagent_render.common.console.options import add_options
from kagent_render.common.diagnostics.printable import printable

owner_options: Final = add_options(
    click.option(
        "--owner",
        metavar="SUBJECT",
        help="Select the conversations of this caller. They never include those of its end users.",
    ),
    click.option(
        "--owner-end-user",
        metavar="NAME",
        help="Select the conversations of this end user of the application in --owner.",
    ),
)


def read_owner(subject: str | None, end_user: str | None) -> Owner | None:
    """Return the owner that `--owner` and `--owner-end-user` select, or None if neither was given."""
    # An unset variable in a script gives an empty name, which must not select somebody else.
    if subject is None and end_user is None:
        return None
    if subject is None:
        raise click.UsageError("`--owner-end-user` needs `--owner`, which names the application")
    if not subject or not subject.isprintable():
        raise click.UsageError("`--owner` needs a caller's name, as `list` shows it in the column CREATOR")
    if end_user is not None and not is_end_user(end_user):
        raise click.UsageError(f"`--owner-end-user` needs a name of {END_USER_FORMAT}")
    return Owner(subject, end_user)


def owner_not_found(owner: Owner, namespace: str) -> RequestError:
    """Build the error for an export or an erasure that found nothing, as a mistyped name does."""
    scope = f" in namespace `{namespace}`" if namespace else ""
    return RequestError(
        printable(f"no conversation of `{owner}` was found{scope} (NOT_FOUND)"),
        "check the spelling and case of the names; a user of an application also needs `--owner-end-user`",
        code="NOT_FOUND",
        reason="INSTANCE_NOT_FOUND",
    )


def warn_about_gaps(gaps: Gaps) -> None:
    """Say on stderr what a list has left out."""
    for sentence in gaps.describe():
        print_message("warning", printable(sentence))


def refuse_gaps(gaps: Gaps) -> None:
    """Raise `RequestError` for a list that has left something out."""
    raise RequestError(
        printable(f"cannot look everywhere: {', and '.join(gaps.describe())} (PERMISSION_DENIED)"),
        "use `--namespace` for each namespace in which you have `all-creators`, or ask for that verb and"
        " `list` in the namespace `*`",
        code="PERMISSION_DENIED",
        reason="NOT_ALLOWED",
    )


def ignore_gaps(_gaps: Gaps) -> None:
    """Accept a partial list, for a search whose result is reported by itself."""
