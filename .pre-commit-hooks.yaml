- id: kagent-render
  name: kagent-render
  description: Renders the staged manifests and fails until the output is staged too
  entry: kagent-render render --staged --exit-code
  language: python
  # pre-commit does not pass deleted files to hooks, but deleting a manifest changes the output, so the hook
  # always runs. `files` applies only if you set `always_run: false`.
  always_run: true
  files: '(^|/)kagent-render\.yaml$|\.(ya?ml|json)$|(^|/)\.kagent/|(^|/)\.gitattributes$'
  pass_filenames: false
  require_serial: true
  stages: [pre-commit, pre-merge-commit, manual]
  minimum_pre_commit_version: 3.2.0
- id: kagent-render-check
  name: kagent-render-check
  description: Checks that the staged output is up to date, without writing files or using the network
  entry: kagent-render check --staged --frozen
  language: python
  always_run: true
  files: '(^|/)kagent-render\.yaml$|\.(ya?ml|json)$|(^|/)\.kagent/|(^|/)\.gitattributes$'
  pass_filenames: false
  require_serial: true
  stages: [pre-commit, pre-merge-commit, manual]
  minimum_pre_commit_version: 3.2.0
- id: kagent-render-risk
  name: kagent-render-risk
  description: Fails if the staged or pushed changes give an agent a risky ability. Needs no configuration
  entry: kagent-render diff --staged --fail-on risk
  language: python
  always_run: true
  files: '(^|/)kagent-render\.yaml$|\.(ya?ml|json)$|(^|/)\.kagent/|(^|/)\.gitattributes$'
  pass_filenames: false
  require_serial: true
  stages: [pre-commit, pre-merge-commit, pre-push, manual]
  minimum_pre_commit_version: 3.2.0
