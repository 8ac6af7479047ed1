"""Track whether a task's message has reached its actor. "No tool call runs twice" rests on these rules.

If the connection breaks while we send a message, we ask the sandbox (actor) whether it arrived, and normally
send it again if not. But an actor that was restored from a snapshot also says no, even if it had already run
the message's tools. This state machine records whether the actor's answer can still be trusted.
"""

from __future__ import annotations

from enum import Enum, auto


class DeliveryState(Enum):
    """What a replica knows about the message that it is delivering."""

    UNSENT = auto()
    MAYBE_SENT = auto()
    """This replica recorded the dispatch, but has no reply. The actor knows whether the message arrived."""
    CONFIRMED = auto()
    """The actor has replied."""
    UNKNOWABLE = auto()
    """The actor may have run the message's tools, and then lost its record of them."""

    @property
    def is_dispatched(self) -> bool:
        """Whether the actor may be working on the message, so that it must be asked first."""
        return self is not DeliveryState.UNSENT

    @property
    def may_send(self) -> bool:
        """Whether it is safe to send the message to an actor that has no record of it."""
        return self in (DeliveryState.UNSENT, DeliveryState.MAYBE_SENT)


class Observation(Enum):
    """Something that happened during a delivery."""

    DISPATCHED = auto()
    """The store has recorded that the message is about to be sent."""
    REPLIED = auto()
    MAYBE_REVERTED = auto()
    """The actor may have returned to an earlier snapshot."""


def initial_delivery(*, dispatched: bool) -> DeliveryState:
    """Return the state of a stored task. If an earlier runner dispatched it, anything may have happened."""
    return DeliveryState.UNKNOWABLE if dispatched else DeliveryState.UNSENT


def observe(delivery: DeliveryState, observation: Observation) -> DeliveryState:
    """Return the next state. No observation leads back to a state in which the message may be sent."""
    match delivery, observation:
        case _, Observation.REPLIED:
            return DeliveryState.CONFIRMED
        case DeliveryState.UNSENT, Observation.DISPATCHED:
            return DeliveryState.MAYBE_SENT
        case DeliveryState.MAYBE_SENT, Observation.MAYBE_REVERTED:
            return DeliveryState.UNKNOWABLE
        case _:
            return delivery
