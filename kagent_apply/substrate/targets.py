"""Select the driver for a render target."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kagent_apply.substrate.v0_4 import V04Driver
from kagent_apply.substrate.v1alpha1 import TARGET, V1Alpha1Driver

if TYPE_CHECKING:
    from kagent_apply.substrate.driver import ActorDriver
    from kagent_apply.substrate.transport import Transport


def open_driver(target: str, transport: Transport) -> ActorDriver:
    """Create the driver for `target`. Closing the driver also closes `transport`."""
    return V1Alpha1Driver(transport) if target == TARGET else V04Driver(transport)
