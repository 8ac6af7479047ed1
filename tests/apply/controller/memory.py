"""A stand-in for an API server that keeps its objects in memory, so that a poll takes milliseconds."""

from __future__ import annotations

import copy
import itertools
import json
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from kagent_apply.controller.client import KubernetesError, Listing, Resource
from kagent_apply.controller.objects import Object, build_object, object_key, parse_outer_levels


@dataclass
class MemoryCluster:
    """Stores objects and counts their versions.

    `failures` has the HTTP status of each `NAMESPACE` or `NAMESPACE/PLURAL` that cannot be read.
    """

    stored: dict[tuple[str, str, str], Object] = field(default_factory=dict)
    failures: dict[str, int] = field(default_factory=dict)
    counter: Any = field(default_factory=itertools.count)
    parsed: dict[str, Object] = field(default_factory=dict)
    """Each version is parsed once, because a watch also returns an unchanged object as the very same one."""

    def apply(self, values: Iterable[Object]) -> None:
        for value in copy.deepcopy(list(values)):
            key = f"{value['kind'].lower()}s", *object_key(value)
            version = str(next(self.counter))
            before = self.stored.get(key, {"metadata": {"uid": version, "generation": 0}, "spec": None})
            generation = before["metadata"]["generation"] + (before["spec"] != value["spec"])
            value["metadata"].update(uid=before["metadata"]["uid"], generation=generation)
            value["metadata"]["resourceVersion"] = version
            self.stored[key] = value

    def delete(self, value: Object) -> None:
        del self.stored[f"{value['kind'].lower()}s", *object_key(value)]

    def list(self, resource: Resource, namespace: str, name: str = "") -> Listing:
        if status := self.failures.get(namespace) or self.failures.get(f"{namespace}/{resource.plural}"):
            raise KubernetesError("refused", status=status)
        found = {}
        for key, value in self.stored.items():
            if key[:2] == (resource.plural, namespace) and name in ("", key[2]):
                version = value["metadata"]["resourceVersion"]
                if version not in self.parsed:
                    self.parsed[version] = build_object(parse_outer_levels(json.dumps(value).encode(), 1))
                found[key[1:]] = self.parsed[version]
        return Listing(resource, "v1alpha1", namespace, "", found)

    def list_metadata(self, resource: Resource, namespace: str, name: str = "") -> Listing:
        return self.list(resource, namespace, name)
