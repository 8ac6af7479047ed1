"""A skills-only Agent Plugins 1.0.0 client: the selected skills of a plugin, and nothing else of it.

The manifest of an Agent Plugins 1.0.0 package: `plugin.json` at the plugin's root.
"""

from __future__ import annotations

import re
import unicodedata
from dataclasses import dataclass
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from kagent_render.artifacts.package import tree_digest
from kagent_render.artifacts.skills.skill import (
    LFS_POINTER_HINT,
    SKILL_FILE,
    ContentFinding,
    SkillContent,
    is_lfs_pointer,
    skill_content,
    validate_skill,
    validate_skill_file,
)
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.json import InvalidJsonError, read_json
from kagent_render.net import sanitize_text

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kagent_render.artifacts.package import Package


_SKILLS: Final = "skills"
_MCP_FILE: Final = "mcp.json"
_MAX_UNSELECTED_CHECKED: Final = 100  # unselected skills that are looked at: a report, not a check
_EXTENSION_NAMESPACE: Final = re.compile(r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+")

MANIFEST_FILE: Final = "plugin.json"
SCHEMA: Final = "https://agent-plugins.org/schemas/1.0.0/plugin.schema.json"
_SCHEMA_VERSION: Final = re.compile(
    r"https://agent-plugins\.org/schemas/([0-9A-Za-z][0-9A-Za-z.+-]{0,31})/plugin\.schema\.json"
)
_NAME: Final = re.compile(r"(?!.*(--|\.\.))[a-z0-9](?:[a-z0-9.-]{0,62}[a-z0-9])?")
_TEXTS: Final = ("version", "description", "homepage", "repository", "license")
_AUTHOR_MEMBERS: Final = frozenset({"name", "email", "url"})
_MAX_MANIFEST_BYTES: Final = 1 << 20


@dataclass(frozen=True, slots=True)
class PluginManifest:
    """What a lock pins of a manifest; `version` is None where the plugin names none."""

    name: str
    version: str | None


@dataclass(frozen=True, slots=True)
class PluginContent:
    """What was selected of a plugin: `plugin.json` and the skills, with the tree digest over just these."""

    manifest: PluginManifest
    skills: tuple[SkillContent, ...]
    package: Package
    tree_digest: str


@dataclass(frozen=True, slots=True)
class PluginResult:
    """What a plugin's artifact gave; `content` is None when a finding is an error."""

    content: PluginContent | None
    findings: tuple[ContentFinding, ...]


def read_plugin(package: Package, selected: Sequence[str]) -> PluginResult:
    """Load the plugin at the root of `package` and the skills that are `selected`, in that order."""
    manifest, findings = _load_manifest(package)
    if manifest is None:
        return PluginResult(None, findings)
    findings += (
        *_report_ignored_components(package),
        *_check_skills_directory(package),
        *_check_selected_skills(package, selected),
        *_check_unselected_skills(package, selected),
    )
    if any(finding.is_error for finding in findings):
        return PluginResult(None, findings)
    return PluginResult(_build_content(package, manifest, selected), findings)


def select_plugin_files(package: Package, selected: Iterable[str]) -> Package:
    """What a lock pins of a plugin: its manifest and the folders of the selected skills."""
    return package.select(MANIFEST_FILE, *(skill_directory(name) for name in selected))


def _load_manifest(package: Package) -> tuple[PluginManifest | None, tuple[ContentFinding, ...]]:
    file = package.files.get(MANIFEST_FILE)
    if file is not None:
        return read_manifest(file.data)
    outside = MANIFEST_FILE in package.outside
    message = f"`{MANIFEST_FILE}` is a link that leaves the plugin" if outside else f"no `{MANIFEST_FILE}`"
    hint = "set `source.path` to the directory that holds `plugin.json`"
    return None, (
        ContentFinding(Reason.PLUGIN_MANIFEST_INVALID, f"{message} at the plugin's root", hint=hint),
    )


def _build_content(package: Package, manifest: PluginManifest, selected: Sequence[str]) -> PluginContent:
    chosen = select_plugin_files(package, selected)
    skills = tuple(skill_content(package.directory(skill_directory(name)), name) for name in selected)
    return PluginContent(manifest, skills, chosen, tree_digest(chosen))


def skill_directory(name: str) -> str:
    """Where a plugin has the skill of a name."""
    return f"{_SKILLS}/{unicodedata.normalize('NFC', name)}"


def _report_ignored_components(package: Package) -> Iterator[ContentFinding]:
    if _MCP_FILE in (*package.files, *package.outside) or package.has_directory(_MCP_FILE):
        yield ContentFinding(
            Reason.PLUGIN_MANIFEST_IGNORED,
            f"`{_MCP_FILE}` is ignored, so the plugin's MCP servers are not available",
            hint="bind an MCP server under `spec.tools` to use its tools",
            severity=Severity.INFO,
        )
    directories = [name for name in package.children("") if name != _MCP_FILE]
    extensions = [name for name in directories if _EXTENSION_NAMESPACE.fullmatch(name)]
    if extensions:
        listed = ", ".join(f"`{sanitize_text(name)}`" for name in extensions[:5])
        yield ContentFinding(
            Reason.PLUGIN_MANIFEST_IGNORED,
            f"client extension directories are ignored: {listed}",
            severity=Severity.INFO,
        )


def _check_skills_directory(package: Package) -> Iterator[ContentFinding]:
    if _SKILLS in package.files:
        yield ContentFinding(
            Reason.SKILL_INVALID,
            "`skills` is not a directory, so no skill is loaded",
            severity=Severity.WARNING,
        )
    elif not package.has_directory(_SKILLS) and any(_in_skills(path) for path in package.outside):
        yield ContentFinding(
            Reason.SKILL_INVALID,
            "`skills` is a link that leaves the plugin, so no skill is loaded",
            severity=Severity.WARNING,
        )


def _check_selected_skills(package: Package, selected: Sequence[str]) -> Iterator[ContentFinding]:
    if not selected:
        yield ContentFinding(
            Reason.PLUGIN_UNUSED,
            "no skill is selected, so the plugin is pinned and nothing of it is used",
            hint="select skills under `skills`, or remove the plugin",
            severity=Severity.INFO,
        )
    for index, name in enumerate(selected):
        if not _is_skill(package, name):
            yield _report_missing_skill(package, name, index)
            continue
        for problem, hint in validate_skill(package.directory(skill_directory(name)), name):
            yield ContentFinding(
                Reason.SKILL_INVALID,
                f"skill `{sanitize_text(name)}`: {problem}",
                hint=hint,
                skill_index=index,
            )


def _report_missing_skill(package: Package, name: str, index: int) -> ContentFinding:
    if f"{skill_directory(name)}/{SKILL_FILE}" in package.outside:
        message = f"skill `{sanitize_text(name)}`: `{SKILL_FILE}` is a link that leaves the plugin"
        return ContentFinding(
            Reason.SKILL_INVALID, message, hint="replace it with a regular file", skill_index=index
        )
    present = [child for child in package.children(_SKILLS) if _is_skill(package, child)]
    listed = ", ".join(f"`{sanitize_text(child)}`" for child in present[:10]) or "no skill"
    return ContentFinding(
        Reason.SKILL_NOT_FOUND,
        f"the plugin has no skill `{sanitize_text(name)}`",
        hint=f"select one of the plugin's skills: {listed}" if present else "the plugin has no skill at all",
        skill_index=index,
    )


def _check_unselected_skills(package: Package, selected: Sequence[str]) -> Iterator[ContentFinding]:
    """Broken skills that nobody selected: reported and otherwise without effect."""
    chosen = {unicodedata.normalize("NFC", name) for name in selected}
    problems = islice(_first_problem_per_skill(package, chosen), _MAX_UNSELECTED_CHECKED)
    for name, problem in problems:
        if problem:
            yield ContentFinding(
                Reason.SKILL_INVALID,
                f"skill `{sanitize_text(name)}` is skipped and not selected: {problem}",
                severity=Severity.INFO,
            )


def _first_problem_per_skill(package: Package, chosen: set[str]) -> Iterator[tuple[str, str | None]]:
    """Each skill that is not `chosen`, with its first fault."""
    for name in package.children(_SKILLS):
        if name not in chosen and _is_skill(package, name):
            data = package.files[f"{skill_directory(name)}/{SKILL_FILE}"].data
            yield name, next((problem for problem, _ in validate_skill_file(data, name)), None)
    for path in package.outside:
        parent, _, name = path.removesuffix(f"/{SKILL_FILE}").rpartition("/")
        if path.endswith(f"/{SKILL_FILE}") and parent == _SKILLS and name not in chosen:
            yield name, f"`{SKILL_FILE}` is a link that leaves the plugin"


def _in_skills(path: str) -> bool:
    return path == _SKILLS or path.startswith(f"{_SKILLS}/")


def _is_skill(package: Package, name: str) -> bool:
    return bool(name) and "/" not in name and f"{skill_directory(name)}/{SKILL_FILE}" in package.files


_MEMBERS: Final = frozenset({"$schema", "name", "author", "keywords", "extensions", *_TEXTS})


def read_manifest(data: bytes) -> tuple[PluginManifest | None, tuple[ContentFinding, ...]]:
    """The manifest, None where the plugin has to be rejected, and every finding about it."""
    fields = _parse_json(data)
    if isinstance(fields, ContentFinding):
        return None, (fields,)
    schema = _check_schema(fields)
    if schema is not None:
        return None, (schema,)
    problems = tuple(_invalid_finding(problem) for problem in _faults(fields))
    ignored = tuple(_report_ignored_fields(fields))
    if problems:
        return None, problems + ignored
    return PluginManifest(fields["name"], fields.get("version")), ignored


def _parse_json(data: bytes) -> dict[str, Any] | ContentFinding:
    if is_lfs_pointer(data):
        return _invalid_finding("is a Git LFS pointer, not its content", LFS_POINTER_HINT)
    if len(data) > _MAX_MANIFEST_BYTES:
        return _invalid_finding("is larger than 1 MiB")
    try:
        fields = read_json(data)
    except InvalidJsonError as error:
        return _invalid_finding(str(error))
    return fields if isinstance(fields, dict) else _invalid_finding("is not a JSON object")


def _check_schema(fields: dict[str, Any]) -> ContentFinding | None:
    schema = fields.get("$schema")
    if schema == SCHEMA:
        return None
    if not isinstance(schema, str) or not schema:
        return _invalid_finding("has no `$schema`")
    version = _SCHEMA_VERSION.fullmatch(schema)
    found = f"version `{version[1]}`" if version else f"the schema `{sanitize_text(schema)}`"
    return ContentFinding(
        Reason.PLUGIN_SCHEMA_UNSUPPORTED,
        f"`{MANIFEST_FILE}` is written for {found} of Agent Plugins, and only version `1.0.0` is supported",
        hint=f"publish the plugin with `$schema` set to `{SCHEMA}`",
    )


def _faults(fields: dict[str, Any]) -> Iterator[str]:
    name = fields.get("name")
    if not isinstance(name, str) or not _NAME.fullmatch(name):
        yield (
            "has no `name` of 1 to 64 characters `a-z`, `0-9`, `-` and `.`, alphanumeric at both ends, "
            "without `--` or `..`"
        )
    for member in _TEXTS:
        if not isinstance(fields.get(member, ""), str):
            yield f"has a `{member}` that is not a string"
    keywords = fields.get("keywords", [])
    if not isinstance(keywords, list) or not all(isinstance(word, str) for word in keywords):
        yield "has `keywords` that are not a list of strings"
    author = fields.get("author", {})
    if not isinstance(author, dict) or not author.keys() <= _AUTHOR_MEMBERS:
        yield "has an `author` that is not an object of `name`, `email` and `url`"
    elif not all(isinstance(value, str) for value in author.values()):
        yield "has an `author` with a member that is not a string"


def _report_ignored_fields(fields: dict[str, Any]) -> Iterator[ContentFinding]:
    for member in sorted(fields.keys() - _MEMBERS):
        yield _ignored_finding(
            f"has a member `{sanitize_text(member)}` that Agent Plugins 1.0.0 does not know; it is ignored"
        )
    extensions = fields.get("extensions", {})
    if not isinstance(extensions, dict):
        yield _ignored_finding("has `extensions` that are not an object; they are ignored")
    elif extensions:
        yield _ignored_finding("has client `extensions`; they are ignored", Severity.INFO)


def _invalid_finding(
    problem: str, hint: str = "publish the plugin with a manifest that Agent Plugins 1.0.0 accepts"
) -> ContentFinding:
    return ContentFinding(Reason.PLUGIN_MANIFEST_INVALID, f"`{MANIFEST_FILE}` {problem}", hint=hint)


def _ignored_finding(problem: str, severity: Severity = Severity.WARNING) -> ContentFinding:
    return ContentFinding(Reason.PLUGIN_MANIFEST_IGNORED, f"`{MANIFEST_FILE}` {problem}", severity=severity)
