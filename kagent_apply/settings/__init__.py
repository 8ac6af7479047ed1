"""Server settings, loaded from flags, environment variables and a YAML file."""
