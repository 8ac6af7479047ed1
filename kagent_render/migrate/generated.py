"""Build and name the objects that an Agent needs in kagent 1.0, but did not have in 0.x.

A 0.x Agent holds its own runtime settings, which 1.0 keeps in a Harness. `build_harness_spec` moves them
there. If ten Agents have the same settings, the user wants one Harness instead of ten. However, an Agent in a
kustomize base cannot use a Harness that only the staging overlay deploys. `GeneratedNames` therefore
remembers where each new object is deployed, and decides when an Agent can reuse one. It does the same for new
EgressPolicies, ModelConfigs and RemoteMCPServers.
"""

from __future__ import annotations

import itertools
from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any

from kagent_render.common.diagnostics.model import ObjectRef
from kagent_render.common.formats.document import Document
from kagent_render.manifests.config import DEFAULT_BUCKET, RenderConfig
from kagent_render.manifests.external import is_external
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.v0 import DECLARATIVE, deployment_field
from kagent_render.migrate.fields import NEW_VERSION
from kagent_render.migrate.losses import is_portable_variable
from kagent_render.migrate.objects import Catalog, DeployedObject, SourceObject
from kagent_render.migrate.pinning import Pinner


def build_harness_spec(
    agent: Document, config: RenderConfig, pinner: Pinner, model_name: Callable[[str], str]
) -> dict[str, Any]:
    """Return the spec of the Harness for an Agent. `model_name` gives the 1.0 name of a ModelConfig."""
    field = deployment_field(agent)
    pod = get_field(agent.value, *field)
    if "byo" in field:
        workload = {"image": pinner.pin_image(agent, (*field, "image")), "command": [pod["cmd"]]}
        if pod.get("args"):
            workload["args"] = pod["args"]
        spec: dict[str, Any] = {"byo": {}, "workload": workload}
    else:
        options = {"memory": get_field(agent.value, *DECLARATIVE, "memory")}
        if (compaction := get_field(agent.value, *DECLARATIVE, "context", "compaction")) is not None:
            options["compaction"] = {"compactionInterval": 5, "overlapSize": 2, **compaction}  # 0.x defaults
        spec = {"kagent": _convert_model_references(options, model_name)}
    if variables := list(filter(is_portable_variable, get_list(pod, "env"))):
        spec["env"] = [
            {"name": variable.get("name"), "value": variable.get("value") or ""} for variable in variables
        ]
    spec["substrate"] = {
        "workerPoolRef": {"name": config.substrate.worker_pool},
        "snapshotPolicy": {"location": config.substrate.snapshot_location or DEFAULT_BUCKET},
    }
    return spec


def _convert_model_references(options: dict[str, Any], model_name: Callable[[str], str]) -> dict[str, Any]:
    """Turn each `modelConfig: chat` into `modelConfigRef: {name: chat}`, and drop the unset fields."""
    converted: dict[str, Any] = {}
    for key, value in options.items():
        if key == "modelConfig" and value:
            converted["modelConfigRef"] = {"name": model_name(value)}
        elif value not in (None, ""):
            converted[key] = (
                _convert_model_references(value, model_name) if isinstance(value, dict) else value
            )
    return converted


class GeneratedNames:
    """Chooses the names of generated objects, and finds those that an Agent can share with an earlier one."""

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        # The specs of the objects generated so far, by kind, then name, then `DeployedObject.place`.
        self._specs: defaultdict[str, dict[str, dict[Hashable, Any]]] = defaultdict(dict)
        # The Agent for which each object was generated.
        self._owners: dict[ObjectRef, SourceObject] = {}

    def rank(self, agent: SourceObject) -> tuple[bool, int, str]:
        """Return the sort key that decides in which order Agents are converted.

        An Agent can reuse only what was generated for earlier Agents. So those that are deployed in the most
        places, as from a kustomize base, come first, and the copies of one Agent stay adjacent. Agents in
        `.kagent/external/` come last, because nothing in their files is deployed.
        """
        places = len(self._list_places(agent))
        has_copies = places > len(agent.builds)
        return is_external(agent.written), -places, str(agent.ref.name) if has_copies else ""

    def find_reusable(
        self, agent: SourceObject, kind: str, specs: Mapping[DeployedObject, Any]
    ) -> str | None:
        """Return the name of an earlier object that has the wanted spec in each build of `agent`, or None."""
        places_of_copies = self._list_places(agent) - {build.place for build in agent.builds}
        for name, deployed in self._specs[kind].items():
            # The object must exist for this Agent's copies too, or they would end up with different names.
            covers_copies = places_of_copies <= deployed.keys()
            if covers_copies and all(deployed.get(build.place) == spec for build, spec in specs.items()):
                return name
        return None

    def reserve(
        self, agent: SourceObject, kind: str, preferred: Sequence[str], specs: Mapping[DeployedObject, Any]
    ) -> str:
        """Name a new object with the first free name in `preferred`, or with one such as `kagent-2`."""
        numbered = (f"{preferred[-1]}-{number}" for number in itertools.count(2))
        name = next(name for name in itertools.chain(preferred, numbered) if self._claim(agent, kind, name))
        self._specs[kind].setdefault(name, {}).update({build.place: spec for build, spec in specs.items()})
        return name

    def _claim(self, agent: SourceObject, kind: str, name: str) -> bool:
        """Reserve a name for an object generated for `agent`. Return False if it is taken."""
        namespaces = {agent.ref.namespace, *(build.document.ref.namespace for build in agent.builds)}
        refs = [ObjectRef(NEW_VERSION, kind, namespace, name) for namespace in namespaces]
        # Copies of one Agent, such as one per cluster, get the same names and so remain identical.
        owners = [self._owners[ref] for ref in refs if ref in self._owners]
        if any(owner is agent or owner.ref != agent.ref for owner in owners):
            return False
        # The repository may already have an object of that name.
        if any(self._catalog.find(build, kind, build.rename(name)) for build in agent.builds):
            return False
        self._owners.update(dict.fromkeys(refs, agent))
        return True

    def _list_places(self, agent: SourceObject) -> set[object]:
        """Return the `DeployedObject.place` of every deployment of an Agent or of a copy of that Agent.

        A copy is an Agent with the same name in another file, as in a repository with one file per cluster.
        """
        places: set[object] = set()
        for build in agent.builds:
            for copy, _ in self._catalog.find(build, "Agent", build.document.ref.name or ""):
                places.update(copy_build.place for copy_build in copy.builds)
        return places
