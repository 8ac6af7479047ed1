"""Compute the complete set of files that the output directory should contain."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import field
from types import MappingProxyType
from typing import Any, Final

from kagent_render.api.paths import KUSTOMIZATION, LOCK
from kagent_render.diagnostics.model import PairRef, PlatformAgentRef
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.output import layout
from kagent_render.output.configmap import PairConfigMap, package_pair
from kagent_render.output.layout import ATTRIBUTES, COMPONENT_FILES, Owner, agent_directory, pair_directory
from kagent_render.target.base import manifest_path
from kagent_render.values import value_class

CONFIG_MAP: Final = "ConfigMap"
ACTOR_TEMPLATE: Final = "ActorTemplate"

HEADER: Final = "# Written by kagent-render: edits are replaced.\n"
"""The first line of generated kustomizations and `.gitattributes`.

It distinguishes them from a user's files of the same name, which must not be deleted.
"""


PACKAGED_ATTRIBUTES: Final = f"*/*/*/{KUSTOMIZATION} merge\n"
"""A `.gitattributes` rule that uses Git's normal text merge for each pair's kustomization.

Other kustomizations use `merge=union`, which keeps the lines of both branches. In a
`configMapGenerator`, that could list a file twice, which kustomize rejects.
"""

# Reviewers read the locks, so only manifests are marked as generated. Union merges keep the kustomization
# entries that both branches added.
ATTRIBUTES_TEXT: Final = f"""{HEADER}.gitattributes text eol=lf
*.yaml text eol=lf
**/actortemplates/*.yaml linguist-generated
{KUSTOMIZATION} merge=union
{LOCK} -linguist-generated
"""


@value_class
class AppliedObject:
    """An object that a GitOps tool applies. `path` is the output file that defines it."""

    pair: PairRef
    name: str
    path: str
    content: bytes | PairConfigMap

    @property
    def kind(self) -> str:
        """The object's Kubernetes kind."""
        return CONFIG_MAP if isinstance(self.content, PairConfigMap) else ACTOR_TEMPLATE

    @property
    def text(self) -> bytes:
        """The object as YAML."""
        return self.content.text if isinstance(self.content, PairConfigMap) else self.content


@value_class
class PairOutput:
    """The rendered files of one pair.

    Attributes:
        lock: None for a deleted pair whose manifests are still in use.
        manifests: Current manifests, keyed by ActorTemplate name.
        retained: Manifests from earlier revisions, newest first.
        packaged: Whether the files are delivered to the cluster in a ConfigMap.
        other_target: Retained manifests that were rendered for a different target. They are not applied.
        cached_kustomization: The result of `pair_kustomization` for these files, or "" if it is not known.
    """

    pair: PairRef
    lock: bytes | None
    manifests: Mapping[str, bytes]
    retained: Mapping[str, bytes] = field(default_factory=dict)
    packaged: bool = False
    other_target: frozenset[str] = frozenset()
    cached_kustomization: str = field(default="", compare=False)

    @property
    def resource_names(self) -> list[str]:
        """The sorted names of the ActorTemplates that the kustomization lists as resources."""
        return [] if self.packaged else sorted({*self.manifests, *self.retained} - self.other_target)

    @property
    def config_map(self) -> PairConfigMap | None:
        """The ConfigMap that delivers the pair's files to the cluster, or None if none is needed."""
        if not self.packaged:
            return None
        config_map = package_pair(self.pair, self.lock, self.manifests, self.retained, self.other_target)
        return config_map if config_map.files else None


@value_class
class AgentOutput:
    """The rendered files of one PlatformAgent, keyed by file name."""

    agent: PlatformAgentRef
    files: Mapping[str, bytes]


@value_class
class OutputPlan:
    """The desired contents of the output directory, keyed by path and grouped in write order.

    Attributes:
        kept: Pairs and PlatformAgents whose existing files must be left unchanged.
        pairs: The files of each pair, sorted by pair.
        retained: The paths in `manifests` that were copied from earlier output instead of being compiled.
    """

    manifests: Mapping[str, bytes]
    locks: Mapping[str, bytes]
    kustomizations: Mapping[str, bytes]
    attributes: Mapping[str, bytes]
    kept: frozenset[Owner] = frozenset()
    pairs: tuple[PairOutput, ...] = ()
    retained: frozenset[str] = frozenset()

    @property
    def applied(self) -> tuple[AppliedObject, ...]:
        """The objects that `kubectl kustomize` would print, sorted by pair and name."""
        return tuple(applied for output in self.pairs for applied in _applied_objects(output))

    @property
    def files(self) -> dict[str, bytes]:
        """The content of every file that the output directory should contain, sorted by path."""
        files = {**self.manifests, **self.locks, **self.kustomizations, **self.attributes}
        return dict(sorted(files.items()))


def plan_output(
    prepared: Iterable[PairOutput],
    kept: Iterable[Owner] = (),
    agents: Iterable[AgentOutput] = (),
    *,
    packaged: bool = False,
    locks_only: bool = False,
) -> OutputPlan:
    """Plan the output directory, adding kustomizations and `.gitattributes` to the rendered files.

    Args:
        prepared: The pairs that compiled.
        kept: Pairs and PlatformAgents that failed but have earlier output, which stays in place.
        agents: The PlatformAgents that compiled. Users add these Components to their own kustomizations.
        packaged: Whether the target uses ConfigMap packaging. This matters only if no pair compiled.
        locks_only: Whether the target has nothing to deploy. The only kustomization is then an empty one,
            which stops Flux from applying the locks when it scans a parent directory for manifests.

    Raises:
        ValueError: A name cannot be used in a path.
    """
    outputs = sorted(prepared, key=lambda output: output.pair)
    components = sorted(agents, key=lambda output: output.agent)
    kept_owners = frozenset(kept)
    kept_pairs = (owner for owner in kept_owners if isinstance(owner, PairRef))
    pairs = sorted(dict.fromkeys([*(output.pair for output in outputs), *kept_pairs]))
    if locks_only and pairs:
        kustomizations = {KUSTOMIZATION: kustomization_text(()).encode()}
    else:
        kustomizations = _kustomizations(outputs, pairs)
    return OutputPlan(
        manifests=MappingProxyType(
            {
                layout.manifest_path(output.pair, name): content
                for output in outputs
                for name, content in {**output.retained, **output.manifests}.items()
            }
            | _component_files(components, COMPONENT_FILES)
        ),
        locks=MappingProxyType(
            {layout.lock_path(output.pair): output.lock for output in outputs if output.lock is not None}
            | _component_files(components, (LOCK,))
        ),
        kustomizations=MappingProxyType(kustomizations | _component_files(components, (KUSTOMIZATION,))),
        attributes=MappingProxyType(
            {ATTRIBUTES: attributes_text(packaged=packaged or any(output.packaged for output in outputs))}
            if pairs or components or kept_owners
            else {}
        ),
        kept=kept_owners,
        pairs=tuple(outputs),
        retained=frozenset(
            layout.manifest_path(output.pair, name)
            for output in outputs
            for name in output.retained.keys() - output.manifests.keys()
        ),
    )


def attributes_text(*, packaged: bool) -> bytes:
    """Return the contents of the output directory's `.gitattributes`."""
    return (ATTRIBUTES_TEXT + (PACKAGED_ATTRIBUTES if packaged else "")).encode()


def _applied_objects(output: PairOutput) -> Iterator[AppliedObject]:
    pair, config_map = output.pair, output.config_map
    if config_map is not None:
        yield AppliedObject(pair, config_map.name, f"{pair_directory(pair)}/{KUSTOMIZATION}", config_map)
    contents = {**output.retained, **output.manifests}
    for name in output.resource_names:
        yield AppliedObject(pair, name, layout.manifest_path(pair, name), contents[name])


def _component_files(agents: Iterable[AgentOutput], names: Iterable[str]) -> dict[str, bytes]:
    wanted = tuple(names)
    return {
        f"{agent_directory(output.agent)}/{name}": content
        for output in agents
        for name, content in output.files.items()
        if name in wanted
    }


def kustomization_text(resources: Iterable[str]) -> str:
    """Return a kustomization that lists `resources` in sorted order."""
    return _kustomization({"resources": sorted(resources)})


def generator_kustomization_text(generator: Mapping[str, Any]) -> str:
    """Return a kustomization with a single `configMapGenerator` entry."""
    return _kustomization({"configMapGenerator": [generator]})


def _kustomization(parts: Mapping[str, Any]) -> str:
    kind = {"apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization"}
    return HEADER + dump_yaml({**kind, **parts})


def pair_kustomization(output: PairOutput) -> str:
    """Return a pair's kustomization, which either lists its manifests or generates its ConfigMap."""
    config_map = output.config_map
    return (
        generator_kustomization_text(config_map.generator)
        if config_map
        else kustomization_text(map(manifest_path, output.resource_names))
    )


def _kustomizations(outputs: list[PairOutput], pairs: list[PairRef]) -> dict[str, bytes]:
    """Return the pair, namespace and top-level kustomizations, keyed by path."""
    texts = {}
    for output in outputs:
        texts[f"{pair_directory(output.pair)}/{KUSTOMIZATION}"] = (
            output.cached_kustomization or pair_kustomization(output)
        )
    directories: defaultdict[str, list[str]] = defaultdict(list)
    for pair in pairs:
        directories[pair.namespace].append(pair_directory(pair).removeprefix(f"{pair.namespace}/"))
    for namespace, listed in directories.items():
        texts[f"{namespace}/{KUSTOMIZATION}"] = kustomization_text(listed)
    if directories:
        texts[KUSTOMIZATION] = kustomization_text(directories)
    return {path: text.encode() for path, text in texts.items()}
