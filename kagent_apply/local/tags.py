"""Implement Substrate's tags for the local backend. A tag is a copy of a suspended actor's data directory.

The files are on disk before the tag or actor that uses them is stored. A crash can therefore leave only an
unused directory, which the next start removes.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from kagent_apply.errors import describe_os_error
from kagent_apply.local import resources
from kagent_apply.local.database import Change, ControlError, Key, ResourceDatabase
from kagent_apply.local.directories import ActorDirectories, remove_directory
from kagent_apply.local.lifecycle import ActorLocks
from kagent_render.target.messages import ateapi_v1_pb2 as api


@dataclass(frozen=True, slots=True)
class Tags:
    """Handlers for the tag RPCs, and for creating an actor from a tag."""

    database: ResourceDatabase
    directories: ActorDirectories
    locks: ActorLocks

    def create(self, request: api.CreateTagRequest, deadline: float) -> api.Tag:
        """Copy a suspended actor's data directory to a new tag, and save the copy's checksum."""
        key, source = _tag_key(request.tag.metadata), resources.parse_actor_ref(request.tag.source_actor)
        tag = api.Tag(
            metadata=request.tag.metadata, scope=request.tag.scope, source_actor=request.tag.source_actor
        )
        resources.init_metadata(tag.metadata)
        directory = self.directories.tag(tag.metadata.uid)

        def write(change: Change) -> api.Tag:
            resources.check_absent(change, key)
            change.put(key, tag.SerializeToString())
            return tag

        with self.locks.hold(source, deadline), _removed_on_error(directory):
            actor = self.database.read(lambda view: resources.read_actor(view, source))
            if actor.status.state != api.ACTOR_STATE_SUSPENDED:
                raise ControlError("FAILED_PRECONDITION", f"actor `{source.name}` is not suspended")
            # An interrupted resume may have moved the snapshot to the actor's `live/` directory. Move it
            # back.
            self.directories.save_snapshot(actor.metadata.uid, include_scratch=True)
            data = self.directories.saved_data(actor.metadata.uid)
            _make_directory(data)  # An actor may have no files before its first message.
            _copy_directory(data, directory / "data")
            (directory / "checksum").write_bytes(_checksum(directory / "data"))
            _flush(directory / "checksum")
            _flush(directory)
            tag.status.actor_template_uid = self._template_uid(actor)
            tag.status.snapshot.durable_snapshot.state = api.SNAPSHOT_STORAGE_STATE_COMPLETED
            return self.database.change(write)

    def get(self, request: api.GetTagRequest) -> api.Tag:
        """Return a tag."""
        return self.database.read(
            lambda view: resources.require_resource(view, _tag_key(request.tag), api.Tag)
        )

    def list(self, request: api.ListTagsRequest) -> api.ListTagsResponse:
        """Return a page of tags from one or all atespaces."""
        page = self.database.read(lambda view: resources.list_page(view, "tag", api.Tag, request))
        return api.ListTagsResponse(tags=page.items, next_page_token=page.token)

    def delete(self, request: api.DeleteTagRequest) -> api.Tag:
        """Delete a tag and its files."""
        key = _tag_key(request.tag)

        def drop(change: Change) -> api.Tag:
            tag = resources.require_resource(change, key, api.Tag)
            resources.check_delete_options(tag.metadata, request.options)
            change.drop(key)
            return tag

        deleted = self.database.change(drop)
        remove_directory(self.directories.tag(deleted.metadata.uid))
        return deleted

    @contextlib.contextmanager
    def seed(self, actor: api.Actor) -> Iterator[None]:
        """Copy the files of a new actor's `source_tag` to the actor, and remove them if the block fails."""
        tag = self.get(api.GetTagRequest(tag=actor.source_tag))
        if tag.status.actor_template_uid != self._template_uid(actor):
            raise ControlError("FAILED_PRECONDITION", "the tag was created with a different actor template")
        source, uid = self.directories.tag(tag.metadata.uid), actor.metadata.uid
        if not _is_intact(source):
            raise ControlError("DATA_LOSS", f"the files in tags/{source.name} do not match their checksum")
        with _removed_on_error(self.directories.root / uid):
            _copy_directory(source / "data", self.directories.saved_data(uid))
            yield

    def _template_uid(self, actor: api.Actor) -> str:
        request = api.GetActorTemplateRequest(actor_template=actor.actor_template)
        return resources.ActorTemplates(self.database).get(request).metadata.uid


def _tag_key(named: api.ObjectRef | api.ResourceMetadata) -> Key:
    resources.check_names("tag", named)
    return Key("tag", named.atespace, named.name)


@contextlib.contextmanager
def _removed_on_error(directory: Path) -> Iterator[None]:
    try:
        yield
    except ControlError:
        remove_directory(directory)
        raise
    except OSError as error:
        remove_directory(directory)
        message = f"cannot copy the data directory: {describe_os_error(error)}"
        raise ControlError("FAILED_PRECONDITION", message) from error


def _list_tree(root: Path) -> list[Path]:
    """List a directory and its contents, parents first, without following links.

    Sockets and pipes hold no data, so they are left out.
    """
    found, pending = [], [root]
    while pending:
        path = pending.pop()
        if path.is_symlink() or path.is_file():
            found.append(path)
        elif path.is_dir():
            found.append(path)
            pending.extend(sorted(path.iterdir()))
    return found


def _copy_directory(source: Path, target: Path) -> None:
    """Copy a directory tree and flush the copy to disk. Symbolic links are copied as links."""
    _make_directory(target.parent)
    copies = {path: target / path.relative_to(source) for path in _list_tree(source)}
    for path, copy in copies.items():
        if path.is_symlink() or path.is_file():
            shutil.copy2(path, copy, follow_symlinks=False)
        else:
            copy.mkdir(mode=0o700)
    for copy in (*copies.values(), target.parent):
        if not copy.is_symlink():
            _flush(copy)


def _make_directory(directory: Path) -> None:
    if not directory.exists():
        _make_directory(directory.parent)
        directory.mkdir(mode=0o700)
        _flush(directory.parent)


def _flush(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _checksum(root: Path) -> bytes:
    """Hash the names, link targets and file contents in a directory tree."""
    digest = hashlib.sha256()
    for path in _list_tree(root):
        content = "directory"
        if path.is_symlink():
            content = f"link to {path.readlink()}"
        elif path.is_file():
            with path.open("rb") as file:
                content = hashlib.file_digest(file, "sha256").hexdigest()
        digest.update(os.fsencode(f"{path.relative_to(root)}\0{content}\0"))
    return digest.hexdigest().encode()


def _is_intact(tag_directory: Path) -> bool:
    try:
        return _checksum(tag_directory / "data") == (tag_directory / "checksum").read_bytes()
    except OSError:
        return False
