"""Messages of the services that this project adds to kagent's API."""
