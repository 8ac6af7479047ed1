"""Check that costs do not grow with size, and that memory stays bounded."""
