"""The driver that runs actors on Substrate. The one for local processes is in `kagent_local.backend`."""
