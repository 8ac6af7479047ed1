# Audit the locked Python packages for known vulnerabilities, and propose the newest ones that pyproject.toml allows,
# together with the newest Helm 4 for the renderer's image.
# This workflow has never been run on GitHub.
# It needs the repository setting "Allow GitHub Actions to create and approve pull requests".
name: locks

on:
  schedule:
  - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # This job is separate, so that a finding does not hold back the upgrade that may fix it.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: "3.13" # as in the images, because some pins depend on the version
    - name: Audit the locks with pip-audit
      run: make audit PYTHON=python

  upgrade:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      actions: write
      contents: write
      pull-requests: write
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: "3.11"
    # This job can push, so it must not run the build script of a new release.
    - run: make .venv/.demo lock UPGRADE="--upgrade --only-binary :all:"
    - run: python -m scripts.upgrade_helm
    - name: Open or update the pull request
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        if git diff --quiet; then exit 0; fi
        title="Upgrade the locked Python packages and Helm"
        git -c user.name='github-actions[bot]' -c user.email='41898282+github-actions[bot]@users.noreply.github.com' \
          commit --all --message "$title"
        gh auth setup-git
        git push --force origin HEAD:refs/heads/upgrade-locks
        if [ "$(gh pr list --head upgrade-locks --json number --jq length)" = 0 ]; then
          gh pr create --head upgrade-locks --title "$title" --body "The locks workflow rewrites this branch every week."
        fi
        # A push with the workflow's own token starts no checks.
        gh workflow run ci.yml --ref upgrade-locks
        gh workflow run compatibility.yml --ref upgrade-locks
