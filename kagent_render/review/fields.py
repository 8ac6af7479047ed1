"""Compare two versions of a Kubernetes object field by field.

`RULES` lists the fields that are harmless or have a direction. A change to any other field is widening,
whatever its depth, so a field that Kubernetes or kagent adds later cannot pass unnoticed. One rule needs
several fields, and so is not in the table: `_is_new_scratch_volume`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache
from typing import Any, Final, NamedTuple

from kagent_render.access.hidden import adds_hidden_text
from kagent_render.common.formats.document import as_list, as_mapping
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.providers import PROVIDERS
from kagent_render.review.topics import Effect

Rule = Callable[[Any, Any], Effect | None]
"""Classifies a field's old and new value, which are None if absent. If it returns None, the parts decide."""


def _harmless(_old: Any, _new: Any) -> Effect:
    return Effect.NEUTRAL


def _text(old: Any, new: Any) -> Effect:
    is_plain = isinstance(new, str | None) and not adds_hidden_text(str(old or ""), new or "")
    return Effect.NEUTRAL if is_plain else Effect.WIDENS


def _narrows_if(is_safer: Callable[[Any, Any], object]) -> Rule:
    return lambda old, new: Effect.NARROWS if is_safer(old, new) else None


def _account_token(old: Any, new: Any) -> Effect:
    """Classify a ServiceAccount's `automountServiceAccountToken`, which is true by default."""
    if new is False:
        return Effect.NARROWS
    return Effect.NEUTRAL if old in (None, True) else Effect.WIDENS


def _is_subset(part: Any, whole: Any) -> bool:
    return all(item in as_list(whole) for item in as_list(part))


def _removes_only_bindings(old: Any, new: Any) -> bool:
    """Return whether a kagent 1.0 template only loses servers or sub-agents."""
    removed = [binding for binding in as_list(old) if binding not in as_list(new)]
    for binding in removed:
        # In other kinds, `tools` is a filter. And another binding may give the same tools without approval.
        target = get_field(binding, "mcp") or get_field(binding, "subAgent")
        if not target or get_field(target, "requireApproval"):
            return False
    return bool(removed) and _is_subset(new, old)


def _adds_only_read_only(old: Any, new: Any) -> bool:
    """Return whether a command line only gains flags that turn off tools of the servers in the catalog."""
    restrictions = "--read-only(=true)?|--disable-destructive"
    # kagent-tools enables all its providers unless `--tools` lists some.
    if "--tools" not in str(old):
        restrictions += r"|--tools=((k8s|helm|istio|argo|cilium|prometheus|utils),?)+"
    before, after = list(map(str, as_list(old))), list(map(str, as_list(new)))
    for previous, word, following in zip(["", *after], after, [*after[1:], "-"], strict=False):
        # Between another flag and its value, the new flag would become that value.
        is_value = previous.startswith("-") and "=" not in previous and not following.startswith("-")
        if word not in before and (is_value or not re.fullmatch(restrictions, word)):
            return False
    # The order must stay, because a later flag overrides an earlier one.
    return [word for word in after if word in before] == before


_POD: Final = (
    r"spec(\.jobTemplate\.spec)?(\.(template|podTemplateSpec)\.spec|(\.declarative|\.byo)?\.deployment)?"
)
_CONTAINER: Final = rf"{_POD}(\.(containers|initContainers)\[\])?"
_SECURITY: Final = rf"{_CONTAINER}\.(securityContext|podSecurityContext)"
_PROVIDERS: Final = "|".join(provider.block for provider in PROVIDERS.values())
_AGENT: Final = r"spec(\.declarative|\.template\.inline)?"
_VOLUME_FIELD: Final = re.compile(r"spec\.template\.spec\.(volumes|containers\[\]\.volumeMounts)\[\]\.[\w.]+")

RULES: Final[Mapping[str, Rule]] = {
    # Timing, placement and size do not change what a program may do.
    r"spec\.(interval|retryInterval|timeout|refreshInterval|dependsOn)": _harmless,
    r"spec\.(revisionHistoryLimit|strategy)": _harmless,
    rf"{_POD}\.(replicas|nodeSelector|affinity|tolerations|topologySpreadConstraints)": _harmless,
    rf"{_POD}\.(priorityClassName|terminationGracePeriodSeconds)": _harmless,
    rf"{_CONTAINER}\.(resources\.(limits|requests)|imagePullPolicy)": _harmless,
    # The kubelet sends these probes, and the Pod never sees the answer. One with `exec` runs a command.
    rf"{_CONTAINER}\.\w+Probe\.(httpGet|tcpSocket|grpc|\w+Seconds|\w+Threshold)": _harmless,
    # The roles and the annotations of the old and the new account are compared instead.
    r"spec\.template\.spec\.serviceAccount(Name)?": _harmless,
    # Text for a model gives no access, unless a reviewer cannot see it.
    rf"{_AGENT}\.(description|systemMessage|systemPrompt)|spec\.model|prompt\..*": _text,
    # Sampling changes a model's answers, but not what they can reach.
    rf"spec\.({_PROVIDERS})\.(temperature|topP|topK|reasoningEffort)": _harmless,
    # Hardening, as in https://kubernetes.io/docs/concepts/security/pod-security-standards/. The opposite
    # changes match no rule, so they widen.
    rf"{_SECURITY}\.(runAsNonRoot|readOnlyRootFilesystem)": _narrows_if(lambda _, new: new is True),
    rf"{_SECURITY}\.allowPrivilegeEscalation": _narrows_if(lambda _, new: new is False),
    # Without its token, a Pod cannot use its account's roles.
    rf"{_POD}\.automountServiceAccountToken": _narrows_if(lambda _, new: new is False),
    "automountServiceAccountToken": _account_token,
    # These expose the node or the connection. They are off by default, so removing one turns it off.
    rf"{_SECURITY}\.privileged|{_POD}\.host(Network|PID|IPC)|spec\.tls\.disableVerify": _narrows_if(
        lambda _, new: not new
    ),
    # Only leaving root or the image's default narrows. Another ID may own other files, or Docker's socket.
    rf"{_SECURITY}\.(runAsUser|runAsGroup|fsGroup)": _narrows_if(
        lambda old, new: not old and isinstance(new, int) and new > 0
    ),
    # The default profile blocks dangerous system calls, but a Localhost profile may have blocked more.
    rf"{_SECURITY}\.seccompProfile\.type": _narrows_if(
        lambda old, new: new == "RuntimeDefault" and old != "Localhost"
    ),
    # The container is left with fewer capabilities, writable files or tools.
    rf"{_SECURITY}\.capabilities\.drop": _narrows_if(
        lambda old, new: _is_subset(old, new) or "ALL" in as_list(new)
    ),
    rf"{_SECURITY}\.capabilities\.add": _narrows_if(lambda old, new: _is_subset(new, old)),
    rf"{_CONTAINER}\.volumeMounts\[\]\.readOnly": _narrows_if(lambda _, new: new is True),
    rf"{_CONTAINER}\.args": _narrows_if(_adds_only_read_only),
    # Fewer tools for an agent that does not compile. Those of a compiled agent are facts.
    r"spec(\.template\.inline)?\.tools": _narrows_if(_removes_only_bindings),
    # A pull secret, or one of the servers behind a gateway, can only give access. Containers, mounts and
    # variables have no such rule, because any of them may enforce or hold a server's policy.
    rf"{_POD}\.imagePullSecrets\[\]|spec\.mcp\.targets\[\]": _narrows_if(lambda _, new: new is None),
}
"""Maps a pattern for a field's path to its rule. `[]` stands for any named item of a list."""


class FieldChange(NamedTuple):
    """A changed field. `path` has the form that `RULES` matches, and `item` is the name of its last `[]`."""

    path: str
    effect: Effect
    item: str


def compare_fields(old: Any, new: Any, path: str = "", item: str = "") -> Iterator[FieldChange]:
    """Yield every difference between two JSON values, with its effect. `path` is where they are."""
    if old == new:
        return
    if (rule := _find_rule(path)) and (effect := rule(old, new)):
        yield FieldChange(path, effect, item)
        return
    old_parts, new_parts = _split(old), _split(new)
    # An empty mapping can turn a feature on, so adding one is a change of its own.
    if old_parts is None or new_parts is None or not (old_parts or new_parts):
        # Charts print `resources: {}` and `securityContext: {}`, which Kubernetes treats as absent.
        is_empty_setting = not old and not new and path.endswith(("resources", "ecurityContext"))
        effect = Effect.NEUTRAL if is_empty_setting else Effect.WIDENS
        yield FieldChange(path, effect, item)
        return
    for key in {**old_parts, **new_parts}:
        step, name = key
        yield from compare_fields(
            old_parts.get(key),
            new_parts.get(key),
            f"{path}{step}".lstrip("."),
            name if step == "[]" else item,
        )


def compare_objects(old: Mapping[str, Any], new: Mapping[str, Any]) -> Iterator[FieldChange]:
    """Compare two whole objects like `compare_fields`, but judge a volume together with its mounts."""
    old_pod, new_pod = (get_field(value, "spec", "template", "spec") for value in (old, new))
    for field in compare_fields(old, new):
        if _VOLUME_FIELD.fullmatch(field.path) and _is_new_scratch_volume(field.item, old_pod, new_pod):
            yield field._replace(effect=Effect.NEUTRAL)
        else:
            yield field


def _is_new_scratch_volume(name: str, old_pod: Any, new_pod: Any) -> bool:
    """Return whether a volume only gives one container an empty `/tmp`, as a read-only root often needs.

    At another path it could hide a configuration file, and in two containers it would share their files.
    """
    volumes = [volume for volume in get_list(new_pod, "volumes") if get_field(volume, "name") == name]
    is_empty = len(volumes) == 1 and volumes[0].keys() == {"name", "emptyDir"}
    is_at_tmp = _list_mounts(new_pod, name) == [{"name": name, "mountPath": "/tmp"}]  # noqa: S108
    hides_named_file = "/tmp/" in str(old_pod)  # noqa: S108
    return is_empty and is_at_tmp and not hides_named_file and not _list_mounts(old_pod, name)


def _list_mounts(pod: Any, volume: str) -> list[Any]:
    containers = [*get_list(pod, "initContainers"), *get_list(pod, "containers")]
    mounts = [mount for container in containers for mount in get_list(container, "volumeMounts")]
    return [mount for mount in mounts if get_field(mount, "name") == volume]


@cache
def _find_rule(path: str) -> Rule | None:
    return next((rule for pattern, rule in RULES.items() if re.fullmatch(pattern, path)), None)


def _split(value: Any) -> dict[tuple[str, str], Any] | None:
    """Return the parts of a value by (step in the path, name), or None if it is compared as a whole."""
    if isinstance(value, dict | None):
        return {(f".{key}", key): part for key, part in as_mapping(value).items()}
    if not isinstance(value, list):
        return None
    named = {("[]", name): item for item in value if isinstance(name := get_field(item, "name"), str)}
    return named if len(named) == len(value) else None


def list_fields(value: Any, path: str, name: str = "") -> Iterator[tuple[str, str, Any]]:
    """Yield the display name, path and value of each field below `path` that is classified as a whole."""
    parts = _split(value) if path.count(".") < 32 else None
    if not parts or _find_rule(path):
        yield name, path, value
        return
    for (step, key), part in parts.items():
        # An item's name is already in the names of its other fields.
        if part is not None and not (path.endswith("[]") and key == "name" and len(parts) > 1):
            shown = json.dumps(key, ensure_ascii=False) if re.search(r'[."]', key) else key
            yield from list_fields(part, f"{path}{step}", f"{name}.{shown}" if name else shown)


def combine(effects: Iterable[Effect]) -> Effect:
    """Return the effect of several changes together. Narrowing one thing does not excuse widening another."""
    found = set(effects)
    return next((effect for effect in (Effect.WIDENS, Effect.NARROWS) if effect in found), Effect.NEUTRAL)
