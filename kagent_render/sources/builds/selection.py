"""Decide which entry points a project builds. See `docs/reference/inputs.md` for the rules."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, cached_property
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.fs import CONFIG_FILE
from kagent_render.manifests.config import EntryPoint, EntryPointConfig, RenderConfig
from kagent_render.manifests.globs import compile_filter
from kagent_render.manifests.objects import PRIMARY_KINDS, find_config_map_names, is_primary
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.sources.builds.builder import Builder, as_skipped
from kagent_render.sources.builds.built import BuildError, build_diagnostic
from kagent_render.sources.builds.entrypoints import Candidate, Finder
from kagent_render.sources.builds.helm import ChartBuild
from kagent_render.sources.builds.kustomize import BuildPlan
from kagent_render.sources.builds.releases import check_releases, read_listed
from kagent_render.sources.files.checkout import Checkout, is_within, parent_paths, resolve_path
from kagent_render.sources.files.parsing import ParsedFile, mentions_primary_group

_NOUNS: Final = {"kustomize": "kustomization", "flux": "Flux Kustomization", "argocd": "Argo CD Application"}
_PRIMARY_KIND: Final = re.compile(rf"\bkind\W+(?:{'|'.join(sorted({kind for _, kind in PRIMARY_KINDS}))})\b")
_API_GROUP: Final = re.compile(r"\b(?:group|apiVersion)\W+(?!kustomize\.)[\w-]+\.")


def build_project(
    checkout: Checkout, config: RenderConfig, files: Mapping[str, ParsedFile], kustomizations: Iterable[str]
) -> tuple[list[EntryPoint], list[Diagnostic], set[str], list[Diagnostic]]:
    """Build the entry points that the configuration lists, or else those that are found in the project.

    Args:
        checkout: The repository.
        config: The project's configuration.
        files: The project's source files, by path relative to the project.
        kustomizations: The project's kustomization files, relative to the project.

    Returns:
        The entry points, their diagnostics, the paths in `files` that must not also be read directly, and the
        errors for `Sources.missing_paths`.
    """
    project = _ProjectBuild(
        checkout, config, {checkout.to_repository(path): parsed for path, parsed in files.items()}
    )
    claimed = project.run([checkout.to_repository(path) for path in kustomizations])
    builder = project.builder
    return (
        builder.entrypoints,
        builder.diagnostics,
        set(map(checkout.to_project, claimed)),
        project.missing_paths,
    )


class _ProjectBuild:
    """Selects and builds the entry points of one project. Paths are relative to the repository."""

    def __init__(self, checkout: Checkout, config: RenderConfig, files: Mapping[str, ParsedFile]) -> None:
        self._checkout = checkout
        self._config = config
        self._files = files
        self._filter = compile_filter(config.sources)
        self._output = checkout.to_repository(config.output)
        self._is_project = cache(lambda directory: checkout.exists(f"{directory}/{CONFIG_FILE}"))
        self._finder = Finder(checkout, files, self._is_skipped)
        self._listed: list[Candidate] = []
        self.builder = Builder(self._finder, self._is_relevant)
        self.missing_paths: list[Diagnostic] = []

    def run(self, kustomizations: Sequence[str]) -> set[str]:
        """Build the entry points, and return the files that belong to kustomize, Helm, Flux or Argo CD."""
        finder, builder = self._finder, self.builder
        deployer_files = [path for path, parsed in self._files.items() if parsed.mentions_deployer]
        found = []
        for path in (*deployer_files, *kustomizations):
            found += [candidate for candidate in finder.candidates(path) if not finder.is_foreign(candidate)]
        relevant = list(filter(builder.leads_to_input, found))
        if self._config.entrypoints is None:
            self._add_discovered(found, relevant, deployer_files)
        for index, entry in enumerate(self._config.entrypoints or ()):
            try:
                self._add_listed(entry, self._config.document.position(("spec", "entrypoints", index)))
            except BuildError as error:
                builder.diagnostics += error.diagnostics
        builder.diagnostics += check_releases(self._checkout, deployer_files, builder.entrypoints)
        unbuilt = {
            path for candidate in relevant for path in candidate.plan.resources if not self._is_built(path)
        }
        builder.diagnostics += self._report_unbuilt(unbuilt)
        claimed = unbuilt | builder.consumed
        self._check_missing_paths(found if self._config.entrypoints is None else self._listed, claimed)
        return claimed

    def _add_discovered(
        self, found: list[Candidate], relevant: list[Candidate], deployer_files: list[str]
    ) -> None:
        """Build the outermost of the `relevant` candidates, which are those that lead to kagent objects."""
        finder, builder = self._finder, self.builder
        peers = finder.outermost(found) if deployer_files else []
        for candidate in finder.outermost(relevant):
            if candidate.deployer or not self._is_built(candidate.path):
                known = len(builder.diagnostics)
                builder.add(candidate, peers)
                if candidate.deployer:
                    builder.diagnostics[known:] = self._name_exclusion(
                        builder.diagnostics[known:], candidate.path
                    )
        builder.diagnostics += self._report_unrelated(
            candidate for candidate in found if candidate not in relevant
        )
        used = [*(candidate.path for candidate in relevant), *filter(finder.has_primary, self._files)]
        builder.diagnostics += finder.check_application_sets(deployer_files, used)

    def _name_exclusion(self, problems: Iterable[Diagnostic], path: str) -> Iterator[Diagnostic]:
        """Say how to skip a Flux or Argo CD object that we found by ourselves. It may be a test's fixture."""
        file = self._checkout.to_project(path)
        advice = f'if nothing deploys `{file}`, exclude it by adding `"!{file}"` to `spec.sources`'
        for problem in problems:
            hint = f"{problem.hint}; {advice}" if problem.hint else advice
            yield replace(problem, hint=hint) if problem.is_error else problem

    def _check_missing_paths(self, candidates: Sequence[Candidate], claimed: set[str]) -> None:
        """Report each missing path that probably held agents. Add the others to `missing_paths`."""
        diagnostics = self.builder.diagnostics
        unclaimed = [path for path in self._files.keys() - claimed if self._finder.has_primary(path)]
        for candidate, error, path in self._finder.find_missing_paths(candidates):
            is_reported = any(replace(problem, hint=error.hint) == error for problem in diagnostics)
            if is_reported or (error.source and self._filter.excludes(error.source.path)):
                continue
            skipped = [as_skipped(error, severity) for severity in (Severity.WARNING, Severity.INFO)]
            if self._has_lost_agents(candidate, path, unclaimed):
                diagnostics[:] = [*(problem for problem in diagnostics if problem not in skipped), error]
                continue
            self.missing_paths.append(error)
            if not any(variant in diagnostics for variant in skipped):
                diagnostics.append(skipped[-1])

    def _has_lost_agents(self, candidate: Candidate, missing: str, unclaimed: Iterable[str]) -> bool:
        """Return whether an overlay seems to have lost its agents because the path `missing` does not exist.

        This happens after a rename. The agents would then be compiled without the overlay's patches.
        """
        plan, deployer = candidate.plan, candidate.deployer
        if not (plan.transforms or deployer):
            return False
        is_file = missing.endswith(MANIFEST_SUFFIXES)
        if any(
            posixpath.dirname(path) == (posixpath.dirname(missing) if is_file else missing)
            for path in unclaimed
        ):
            return True
        # A deployer's file may also hold other deployers, so only its own settings are searched.
        files = (path for path in plan.patches if not deployer or path != candidate.path)
        patches = [self._checkout.peek(path).decode(errors="replace") for path in files]
        patches.append(repr(deployer.edits) if deployer else "")
        return not any(
            self._finder.has_agents(reached.plan) for reached in self._finder.descend(candidate)
        ) and (any(map(_patches_kagent_object, patches)) or bool(plan.generated & self._config_maps))

    def _is_built(self, path: str) -> bool:
        return path in self.builder.consumed

    def _is_skipped(self, path: str) -> bool:
        """Return whether to leave a path out of builds.

        The rendered output is always left out. So are nested projects, unless `spec.entrypoints` is set.
        """
        project_path = self._checkout.project_path
        directories = (
            directory
            for directory in (path, *parent_paths(path))
            if directory != project_path and is_within(directory, project_path)
        )
        return is_within(path, self._output) or (
            self._config.entrypoints is None
            and path not in self._files
            and any(map(self._is_project, directories))
        )

    def _is_relevant(self, plan: BuildPlan) -> bool:
        return any(self._is_selected(path) and self._finder.has_primary(path) for path in plan.resources) or (
            self._finder.defines(plan, self._config_maps)
        )

    @cached_property
    def _config_maps(self) -> set[str]:
        return find_config_map_names(
            document for parsed in self._files.values() for document in parsed.documents
        )

    def _is_selected(self, path: str) -> bool:
        """Return whether `spec.sources` allows a file that a kustomization lists, whatever its extension."""
        if path in self._files or not is_within(path, self._checkout.project_path):
            return True
        name = self._checkout.to_project(path)
        return self._filter.matches(f"{name}.yaml") and not self._filter.excludes(name)

    def _add_listed(self, entry: EntryPointConfig, position: SourcePosition) -> None:
        path = resolve_path(self._checkout.project_path, entry.path)
        hint = "use a path in the same Git repository, relative to `kagent-render.yaml`"
        if path is None:
            message = f"`{entry.path}` is outside the repository"
            raise BuildError(build_diagnostic(Reason.BUILD_UNSUPPORTED, position, message, hint))
        if entry.kind == "helm":
            release = read_listed(self._checkout, self._config, entry, position)
            label = self._checkout.to_project(path) + (
                f" ({', '.join(entry.values)})" if entry.values else ""
            )
            chart = ChartBuild(self._checkout, release, label, lambda file: is_within(file, self._output))
            self.builder.add_chart(chart, path)
            return
        file = self._checkout.find_kustomization(path) or path
        candidates = self._finder.candidates(file) if self._checkout.exists(file) else []
        candidates = [
            candidate
            for candidate in candidates
            if entry.kind == (candidate.deployer.kind if candidate.deployer else "kustomize")
        ]
        if not candidates:
            message = f"there is no {_NOUNS[entry.kind]} at `{entry.path}`"
            raise BuildError(build_diagnostic(Reason.BUILD_FAILED, position, message, hint))
        self._listed += candidates
        for candidate in list(filter(self.builder.leads_to_input, candidates)) or candidates:
            plan = candidate.plan
            if candidate.deployer and not (plan.resources or plan.errors or plan.omitted):
                raise BuildError(self._finder.report_empty_path(candidate))
            self.builder.add(candidate, candidates, listed=True)

    def _report_unrelated(self, candidates: Iterable[Candidate]) -> Iterator[Diagnostic]:
        """Report broken kustomizations that the project does not use. Warn only if they may hide agents."""
        is_empty = not self.builder.entrypoints and not any(map(self._finder.has_primary, self._files))
        for candidate in candidates:
            if candidate.plan.errors and not candidate.deployer and not self._is_built(candidate.path):
                suspect = is_empty or any(
                    mentions_primary_group(self._checkout.peek(path)) for path in candidate.plan.patches
                )
                yield as_skipped(candidate.plan.errors[0], Severity.WARNING if suspect else Severity.INFO)

    def _report_unbuilt(self, paths: set[str]) -> Iterator[Diagnostic]:
        for path in sorted(paths & self._files.keys()):
            for document in filter(is_primary, self._files[path].documents):
                yield document.diagnostic(
                    Reason.AGENT_NOT_COMPILED,
                    ("kind",),
                    f"{document.ref.kind} `{document.ref.name}` is not compiled: no entry point includes it",
                    hint="add its kustomization to `spec.entrypoints`, or exclude the file in `spec.sources`",
                    severity=Severity.WARNING,
                )


def _patches_kagent_object(patch: str) -> bool:
    """Return whether a patch appears to target a kagent kind, and not another project's `Agent`."""
    is_foreign = _API_GROUP.search(patch) and not mentions_primary_group(patch.encode())
    return bool(_PRIMARY_KIND.search(patch)) and not is_foreign
