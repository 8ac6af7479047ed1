"""Treat a manifest that no kustomization or chart includes as deployed.

Somebody may apply such a file with `kubectl apply -f`, so its objects count exactly as they are written.
"""

from __future__ import annotations

from collections.abc import Callable

from kagent_render.common.formats.document import Document
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.sources.files.checkout import Checkout
from kagent_render.sources.files.parsing import may_contain_object
from kagent_review.inventory.blobs import Blob
from kagent_review.inventory.kinds.base import BuildContext, Source, is_object


class FileSource(Source):
    """A manifest that no build includes. It counts as deployed as it is written."""

    is_plain = True

    def __init__(self, context: BuildContext, path: str) -> None:
        super().__init__(context, path, path, None, None)
        self.files = {path}

    def _read_written(self, _is_wanted: Callable[[Blob], bool], /) -> list[Document]:
        return list(filter(is_object, self.checkout.documents(self.path)))


def may_be_manifest(checkout: Checkout, path: str) -> bool:
    """Return whether a file is worth parsing. A chart's templates only look like manifests."""
    if not path.endswith(MANIFEST_SUFFIXES) or checkout.find_chart(path) is not None:
        return False
    return may_contain_object(checkout.peek(path))
