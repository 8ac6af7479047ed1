"""Read untrusted tar archives, zip archives and OCI layers in memory.

The readers raise ArchiveError for anything unsafe, ambiguous or too large. See
`docs/design/decisions/parse-archives-without-tarfile-or-zipfile.md`.
"""
