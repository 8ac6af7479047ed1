"""Protobuf messages, generated from `proto/` by `make proto`."""
