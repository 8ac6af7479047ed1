"""The rules by which Kubernetes validates the `valueFrom` of a Pod's variable.

The AgentPlugin CRD checks only the types of these fields. If one breaks a rule, the API server refuses every
later update of the agent's Deployment, while the plugin's status says `Applied`.
`tests/render/agentplugin/test_pod_rules.py` compares the rules with a real API server.
"""

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import Any, Final

from kagent_render.common.diagnostics.wording import format_choices
from kagent_render.common.syntax import is_dns_label, is_dns_subdomain, is_label_key
from kagent_render.manifests.schemas.base import CrossFieldRule, StringCheck

_POD_FIELDS: Final = (
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
)
_SUBSCRIPT: Final = re.compile(r"metadata\.(?P<map>labels|annotations)\['(?P<key>.*)'\]")
_DATA_KEY: Final = re.compile(r"[-._a-zA-Z0-9]{1,253}")
_RESOURCE: Final = re.compile(r"(limits|requests)\.(cpu|memory|ephemeral-storage|hugepages-.*)")

_DIVISOR: Final = re.compile(r"(?P<number>[-+]?([0-9]+\.?[0-9]*|\.[0-9]+))(?P<unit>[KMGTPE]i|[numkMGTPE]?)")
_DECIMAL_UNITS: Final = {
    unit: Decimal(1000) ** power for power, unit in enumerate(("n", "u", "m", "", "k", *"MGTPE"), start=-3)
}
_BINARY_UNITS: Final = {f"{unit}i": Decimal(1024) ** power for power, unit in enumerate("KMGTPE", start=1)}


def _is_data_key(key: str) -> bool:
    return _DATA_KEY.fullmatch(key) is not None and key != "." and not key.startswith("..")


def _is_pod_field(path: str) -> bool:
    subscript = _SUBSCRIPT.fullmatch(path)
    if subscript is None:
        return path in _POD_FIELDS or path == "spec.host"  # That is an old name of `spec.nodeName`.
    # Only the key of an annotation may have capitals in its prefix.
    key = subscript["key"].lower() if subscript["map"] == "annotations" else subscript["key"]
    return is_label_key(key)


def _has_valid_divisor(selector: Mapping[str, Any]) -> bool:
    """Return whether a divisor is one whole unit. Kubernetes first simplifies `1024Ki` to `1Mi`."""
    divisor = _DIVISOR.fullmatch(str(selector.get("divisor", 1)))
    if divisor is None:
        return False
    units = _BINARY_UNITS if divisor["unit"] in _BINARY_UNITS else _DECIMAL_UNITS
    value = Decimal(divisor["number"]) * units[divisor["unit"]]
    if value in (0, 1):  # Zero means that there is no divisor.
        return True
    if selector["resource"].partition(".")[2] == "cpu":
        return value == _DECIMAL_UNITS["m"]
    return value > 1 and value in units.values()


OBJECT_NAME: Final = StringCheck(
    "the name must have only lowercase letters, digits, `-` and `.`, with a letter or digit at each end",
    is_valid=is_dns_subdomain,
    hint="use the name of the Secret or ConfigMap, such as `slack-token`",
)
DATA_KEY: Final = StringCheck(
    "the key must have 1 to 253 letters, digits, `-`, `_` or `.`, and must not be `.` or start with `..`",
    is_valid=_is_data_key,
    hint="use a key of the Secret or ConfigMap, such as `api-token`",
)
POD_VERSION: Final = StringCheck(
    "the API version of a Pod is `v1`",
    is_valid=lambda version: version in ("", "v1"),
    hint="remove `apiVersion`",
)
POD_FIELD: Final = StringCheck(
    "a variable cannot read this field of a Pod",
    is_valid=_is_pod_field,
    hint="use " + format_choices(("metadata.labels['KEY']", "metadata.annotations['KEY']", *_POD_FIELDS)),
)
RESOURCE: Final = StringCheck(
    "a variable cannot read this resource",
    is_valid=lambda resource: _RESOURCE.fullmatch(resource) is not None,
    hint="write `limits.` or `requests.`, and then `cpu`, `memory`, `ephemeral-storage` or `hugepages-SIZE`",
)
DIVISOR: Final = CrossFieldRule(
    "`divisor` must be exactly one unit of the resource",
    is_valid=_has_valid_divisor,
    reads=("resource", "divisor"),
    field=("divisor",),
    hint="use `1` or `1m` for `cpu`, and otherwise a unit such as `1`, `1k`, `1M`, `1Ki` or `1Mi`",
)
VOLUME_NAME: Final = StringCheck(
    "a volume's name must have 1 to 63 lowercase letters, digits or `-`, with no `-` at either end",
    is_valid=is_dns_label,
    hint="use the name of one of the Pod's `emptyDir` volumes",
)
FILE_PATH: Final = StringCheck(
    "the path must not be empty, or contain `..` as a directory",
    is_valid=lambda path: bool(path) and ".." not in path.split("/"),
    hint="use the file's path inside the volume, such as `settings.env`",
)
