"""The gRPC services: requests in, replies and statuses out.

What `serve` puts together and lives by.
"""
