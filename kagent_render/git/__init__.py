"""Read and write Git repositories, locally and over HTTP.

The `local` and `remote` modules read the latest commit of a branch or tag, with size limits because its
content is untrusted. `repository`, `writer` and `command` work on the user's own repository. dulwich and
urllib3 are imported on demand to keep startup fast.
"""
