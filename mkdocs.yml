site_name: kagent-gitops
site_dir: build/site
use_directory_urls: false
theme:
  name: material
  font: false
  features: [content.code.copy, navigation.sections, search.highlight]
markdown_extensions:
- pymdownx.superfences
- toc: {permalink: true}
hooks: [scripts/mkdocs_hooks.py]
plugins:
- search
- mkdocstrings:
    handlers:
      python:
        options: {show_root_heading: true, show_source: false, show_signature_annotations: true, separate_signature: true, filters: public}
validation:
  absolute_links: warn
  anchors: warn
  unrecognized_links: warn
nav:
- Home: index.md
- concepts.md
- Guides:
  - guides/getting-started.md
  - guides/kagent-0x.md
  - guides/developing.md
  - guides/testing.md
  - guides/adopting.md
  - guides/migrating.md
  - guides/kagent-controller.md
  - guides/conversations.md
  - guides/tools.md
  - guides/approvals.md
  - guides/checkpoints.md
  - guides/review.md
  - guides/ci.md
  - guides/gitops.md
  - guides/environments.md
  - guides/branches.md
  - guides/skills.md
  - guides/upgrading.md
  - guides/agent-plugins.md
  - guides/inspecting.md
  - guides/schemas.md
  - guides/local-backend.md
  - guides/conformance.md
  - guides/operating.md
  - guides/access-control.md
  - guides/other-tools.md
  - guides/python-api.md
- Reference:
  - reference/kagent-render.md
  - reference/kagent-apply.md
  - reference/configuration.md
  - reference/inputs.md
  - reference/manifests.md
  - reference/a2a.md
  - reference/instance-api.md
  - reference/lock.md
  - reference/python-api.md
  - reference/reasons.md
  - reference/runtimes.md
  - reference/targets.md
  - reference/compatibility.md
- Design:
  - design/conversations.md
  - design/checkpoints.md
  - design/architecture.md
  - design/controller.md
  - design/decisions.md
  - design/dependencies.md
  - design/instance-lifecycle.md
  - design/performance.md
  - design/requirements.md
