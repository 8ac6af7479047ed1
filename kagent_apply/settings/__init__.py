"""The server's settings. `kagent_apply.server.settings` loads and checks them."""
