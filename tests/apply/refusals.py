"""Expect the server's code to refuse a request."""

from __future__ import annotations

import pytest

from kagent_apply.model.errors import RefusedError, RpcReason


def raises_refusal(reason: RpcReason, match: str | None = None) -> pytest.RaisesExc[RefusedError]:
    """Work like `pytest.raises`, and also check the refusal's reason."""
    return pytest.RaisesExc(RefusedError, match=match, check=lambda error: error.reason is reason)
