"""Read and write Git repositories, locally and over HTTP.

`local` and `remote` follow a ref and read untrusted objects within size limits. `repository`, `writer` and
`command` work on the user's own repository. dulwich and urllib3 are imported on demand to keep startup fast.
"""
