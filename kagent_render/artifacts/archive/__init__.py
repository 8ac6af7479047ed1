"""Read untrusted tar archives, zip archives and OCI layers in memory.

Nothing is extracted to disk. The readers raise ArchiveError for anything malformed, unsafe or too large.
"""
