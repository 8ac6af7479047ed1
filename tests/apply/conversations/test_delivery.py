"""A message is never sent again once its tools may have run."""

from itertools import product

from kagent_apply.conversations.delivery import Observation, initial_delivery, observe


def test_message_may_be_sent_only_while_the_actor_cannot_have_run_it_unnoticed() -> None:
    for dispatched, observations in product((False, True), product(Observation, repeat=4)):
        delivery = initial_delivery(dispatched=dispatched)
        may_have_run = is_out = dispatched
        for observation in observations:
            may_have_run |= observation is Observation.REPLIED
            may_have_run |= is_out and observation is Observation.MAYBE_REVERTED
            is_out |= observation is not Observation.MAYBE_REVERTED
            delivery = observe(delivery, observation)
            assert (delivery.may_send, delivery.is_dispatched) == (not may_have_run, is_out), observations
