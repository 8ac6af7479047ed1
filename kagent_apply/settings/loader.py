"""What is wrong with what the server was told.

Settings out of all their sources, or every fault of them.

Where settings come from: flags, then the environment, then a file; each value with its place.

What has to be so before a server listens beyond this machine (DESIGN 15).
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any, Final

import yaml
from pydantic import ValidationError

from kagent_apply.settings.loopback import is_loopback_address
from kagent_apply.settings.model import Settings

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping


SETTING_NAMES: Final = tuple(Settings.model_fields)
"""Every setting."""

ENV_PREFIX: Final = "KAGENT_APPLY_"
"""What the name of every variable begins with."""

_MAX_QUOTED_CHARS: Final = 60
_SERVICE_LINK: Final = re.compile(r"PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?)?|SERVICE_.*")
"""What Kubernetes sets in every container for a Service of the name `kagent-apply`."""

_LOOPBACK_HINT: Final = "or listen on `127.0.0.1`"


@dataclass(frozen=True, slots=True)
class SettingProblem:
    """One sentence that says where the setting came from, and what to do; neither shows a value."""

    message: str
    hint: str


class SettingsError(Exception):
    """Settings that no server can start with: all of their faults."""

    def __init__(self, problems: tuple[SettingProblem, ...]) -> None:
        super().__init__("; ".join(problem.message for problem in problems))
        self.problems = problems


@dataclass(frozen=True, slots=True)
class ConfigFile:
    """A configuration file: its path as it was named, and its text."""

    path: str
    text: str


def load_settings(
    flags: Mapping[str, Any], environment: Mapping[str, str], file: ConfigFile | None
) -> tuple[Settings, tuple[SettingProblem, ...]]:
    """The settings, and what is only odd; raises SettingsError."""
    layer, problems = _read_config_file(file.text, file.path, SETTING_NAMES) if file else ({}, [])
    values: Layer = {**layer, **_read_environment(environment, SETTING_NAMES), **_read_flags(flags)}
    try:
        settings = Settings.model_validate({name: item.value for name, item in values.items()})
    except ValidationError as error:
        raise SettingsError((*problems, *_describe_validation_error(error, values))) from None
    problems += [*_check_combinations(settings), *_check_exposure(settings)]
    if problems:
        raise SettingsError(tuple(problems))
    return settings, tuple(
        _find_misspelled_variables(
            environment, (*SETTING_NAMES, "config", "server", "token_file", "traceback")
        )
    )


def _describe_validation_error(
    error: ValidationError, values: Mapping[str, RawValue]
) -> Iterator[SettingProblem]:
    """One for each setting; what pydantic says of a value shows none."""
    for name in dict.fromkeys(str(item["loc"][0]) for item in error.errors(include_input=False)):
        first = next(
            item for item in error.errors(include_input=False, include_url=False) if item["loc"][0] == name
        )
        message = str(first["msg"]).removeprefix("Value error, ")
        if first["type"] != "value_error":
            message = "is not right: " + message[:1].lower() + message[1:]
        field = Settings.model_fields[name]
        hint = f"give {field.description}" if field.description else "leave it out"
        yield SettingProblem(f"{values[name].origin} {message}".rstrip("."), hint)


def _check_combinations(settings: Settings) -> Iterator[SettingProblem]:
    """Settings that need others, or go with others only."""
    for name, other in (
        ("tls_cert", "tls_key"),
        ("tls_key", "tls_cert"),
        ("tls_client_ca", "tls_cert"),
        ("substrate_key", "substrate_cert"),
        ("oidc_issuer", "oidc_audiences"),
        ("oidc_audiences", "oidc_issuer"),
        ("oidc_jwks", "oidc_issuer"),
        ("client_cert_identity", "tls_client_ca"),
        ("kubeconfig", "cluster"),
        ("kube_context", "cluster"),
        ("all_namespaces", "cluster"),
        ("exclusive_namespaces", "cluster"),
        ("cluster_lease", "cluster"),
    ):
        if getattr(settings, name) and not getattr(settings, other):
            yield SettingProblem(
                f"`{flag_name(name)}` needs `{flag_name(other)}`", f"give `{flag_name(other)}`, too"
            )
    for name in ("substrate_ca", "substrate_cert", "substrate_plaintext"):
        if getattr(settings, name) and settings.embedded:
            yield SettingProblem(
                f"`{flag_name(name)}` is of a Substrate that is not embedded", "give `--substrate`"
            )
    for name in ("commands", "echo"):
        if getattr(settings, name) and not settings.embedded:
            yield SettingProblem(
                f"`{flag_name(name)}` is of the embedded Substrate", f"leave `{flag_name(name)}` out"
            )
    if settings.echo and settings.commands:
        yield SettingProblem("`--echo` runs none of the commands of `--commands`", "leave one of them out")
    if settings.substrate_plaintext and settings.substrate_ca:
        yield SettingProblem("`--substrate-plaintext` and `--substrate-ca` exclude each other", "keep one")


@dataclass(frozen=True, slots=True)
class RawValue:
    """A value as it was given, and where: `--listen`, `KAGENT_APPLY_LISTEN` or `serve.yaml:3`."""

    value: Any
    origin: str


Layer = dict[str, RawValue]
"""Settings of one source by their names."""


def flag_name(name: str) -> str:
    """A setting as a flag: `tls_cert` is `--tls-cert`."""
    return f"--{config_key(name)}"


def config_key(name: str) -> str:
    """A setting as a key of the file: `tls_cert` is `tls-cert`."""
    return name.replace("_", "-")


def _read_flags(values: Mapping[str, Any]) -> Layer:
    """The flags that were given."""
    return {
        name: RawValue(value, f"`{flag_name(name)}`") for name, value in values.items() if value is not None
    }


def _read_environment(environment: Mapping[str, str], names: Collection[str]) -> Layer:
    """The variables that are set and not empty, which is how charts leave one out."""
    variables = {name: f"{ENV_PREFIX}{name.upper()}" for name in names}
    return {
        name: RawValue(environment[variable], f"`{variable}`")
        for name, variable in variables.items()
        if environment.get(variable)
    }


def _find_misspelled_variables(
    environment: Mapping[str, str], names: Collection[str]
) -> Iterator[SettingProblem]:
    """Variables that are nearly a setting; others are somebody else's, such as those of Kubernetes."""
    known = {name.upper() for name in names}
    for variable in sorted(environment):
        rest = variable.removeprefix(ENV_PREFIX)
        if rest == variable or rest in known or _SERVICE_LINK.fullmatch(rest):
            continue
        if near := get_close_matches(rest[:_MAX_QUOTED_CHARS], known, n=1, cutoff=0.8):
            message = f"`{ENV_PREFIX}{rest[:_MAX_QUOTED_CHARS]}` is no setting"
            yield SettingProblem(message, f"write `{ENV_PREFIX}{near[0]}`, or remove it")


def _read_config_file(text: str, path: str, names: Collection[str]) -> tuple[Layer, list[SettingProblem]]:
    """The settings of a YAML file, and what is wrong with its keys."""
    try:
        root = yaml.compose(text, Loader=yaml.SafeLoader)
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        origin = f"`{path}:{mark.line + 1}`" if mark else f"`{path}`"
        return {}, [SettingProblem(f"{origin} is no YAML", "write a mapping of settings")]
    if root is None:
        return {}, []
    if not isinstance(root, yaml.MappingNode):
        return {}, [SettingProblem(f"`{path}` is no mapping of settings", "write lines like `ref: main`")]
    return _read_entries(root, path, names)


def _read_entries(
    root: yaml.MappingNode, path: str, names: Collection[str]
) -> tuple[Layer, list[SettingProblem]]:
    layer: Layer = {}
    problems = []
    by_key = {config_key(name): name for name in names}
    for key_node, value in root.value:
        origin = f"`{path}:{key_node.start_mark.line + 1}`"
        name = by_key.get(str(key_node.value)) if isinstance(key_node, yaml.ScalarNode) else None
        if name is None:
            problems.append(_describe_unknown_key(key_node, origin, by_key))
        elif name in layer:
            problems.append(
                SettingProblem(f"`{config_key(name)}` is at {origin} for the second time", "keep one of them")
            )
        elif (raw := _read_node(value)) is not None:
            layer[name] = RawValue(raw, f"`{config_key(name)}` at {origin}")
    return layer, problems


def _describe_unknown_key(key_node: yaml.Node, origin: str, by_key: Mapping[str, str]) -> SettingProblem:
    text = str(key_node.value)[:_MAX_QUOTED_CHARS] if isinstance(key_node, yaml.ScalarNode) else ""
    quoted = f"`{text}`" if text.isascii() and text.isprintable() and text else "a key"
    near = get_close_matches(text.replace("_", "-"), by_key, n=1)
    hint = f"write `{near[0]}`" if near else "`kagent-apply serve --help` lists the settings"
    return SettingProblem(f"{quoted} at {origin} is no setting", hint)


def _read_node(node: yaml.Node) -> Any:
    """What a node says; a list of it is no deeper than one level in any setting."""
    if isinstance(node, yaml.SequenceNode):
        return [_read_node(item) for item in node.value if isinstance(item, yaml.ScalarNode)]
    if isinstance(node, yaml.ScalarNode):
        return None if node.tag == "tag:yaml.org,2002:null" else str(node.value)
    return node


def _check_exposure(settings: Settings) -> Iterator[SettingProblem]:
    """Why a server may not start that others can reach."""
    if is_loopback_address(settings.listen):
        return
    exposed = "`--listen` is beyond this machine"
    if not settings.tls_cert:
        yield SettingProblem(
            f"{exposed}, and there is no TLS", f"give `--tls-cert` and `--tls-key`, {_LOOPBACK_HINT}"
        )
    if not settings.authenticated:
        methods = "`--tokens`, `--oidc-issuer` or `--client-cert-identity`"
        yield SettingProblem(f"{exposed}, and nobody is asked who calls", f"give {methods}, {_LOOPBACK_HINT}")
    if settings.embedded:
        hint = f"give the address of a Substrate in `--substrate`, {_LOOPBACK_HINT}"
        yield SettingProblem(f"{exposed}, and actors of the embedded Substrate are not isolated", hint)
