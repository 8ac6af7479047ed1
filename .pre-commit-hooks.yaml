- id: kagent-render
  name: kagent-render
  description: >-
    Renders the staged manifests. If that changes the output, the hook stops the commit so that you can stage
    the new files and commit them together with your edit.
  entry: kagent-render render --staged --exit-code
  language: python
  # pre-commit does not pass deleted files to hooks, but deleting a manifest changes the output, so the hook
  # always runs. docs/reference/ci.md shows how to limit it to some paths.
  always_run: true
  pass_filenames: false
  require_serial: true
  stages: [pre-commit, pre-merge-commit, manual]
  minimum_pre_commit_version: 3.2.0
- id: kagent-render-check
  name: kagent-render-check
  description: >-
    Fails if the staged output is not up to date with the staged manifests. Unlike the kagent-render hook, it
    never writes files or uses the network.
  entry: kagent-render check --staged --frozen
  language: python
  always_run: true
  pass_filenames: false
  require_serial: true
  stages: [pre-commit, pre-merge-commit, manual]
  minimum_pre_commit_version: 3.2.0
- id: kagent-render-risk
  name: kagent-render-risk
  description: >-
    Fails if the changes that you commit or push add a risk, such as a tool that needs no approval or a new
    host. Most teams need only the kagent-render hook, because the pull request's check stops the same risks.
  entry: kagent-render diff --staged --fail-on risk
  language: python
  always_run: true
  pass_filenames: false
  require_serial: true
  stages: [pre-commit, pre-merge-commit, pre-push, manual]
  minimum_pre_commit_version: 3.2.0
