"""The `ActorDriver` protocol and its implementations for Substrate's Control API."""
