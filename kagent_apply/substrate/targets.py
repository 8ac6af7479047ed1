"""The port over a Control service, by the target that revisions are rendered for."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kagent_apply.substrate.driver import ActorDriver
    from kagent_apply.substrate.transport import Transport


def open_driver(target: str, transport: Transport) -> ActorDriver:
    """The driver of the generation that a target is of; it owns `transport`, and closes it."""
    from kagent_apply.substrate.v0_4 import V04Driver
    from kagent_apply.substrate.v1alpha1 import TARGET, V1Alpha1Driver

    return V1Alpha1Driver(transport) if target == TARGET else V04Driver(transport)
