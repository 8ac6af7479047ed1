"""Authentication, authorization, rate limiting and audit logging."""
