"""Time what users wait for, beside a peer that does comparable work."""
