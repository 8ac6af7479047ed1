name: agents
on:
  push:
    branches: [main]
  pull_request:
    branches: [main]
    types: [opened, synchronize, reopened, edited, labeled, unlabeled]
  merge_group:
    branches: [main]
  schedule:
  - cron: "17 5 * * *"          # verify all images and skills once a day
permissions: {}
jobs:
  agents:
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      pull-requests: write      # to post the comment
      checks: read              # to find a merged fork's approval
    steps:
    - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      with:
        fetch-depth: 0          # include the base commit
        persist-credentials: false
    - name: Refuse links and submodules in the teams' directories
      run: |
        if git ls-files --stage -- teams rendered | grep -E '^(120000|160000) '; then
          echo "::error::A symbolic link or a submodule can stop Argo CD for every team. Remove those listed above, or commit copies."
          exit 1
        fi
    - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      with:
        python-version: "3.12"
    - id: agents
      uses: OWNER/kagent-gitops@COMMIT
      with:
        verify: true            # also run `kagent-render verify`
        diff: ${{ github.event_name != 'schedule' }}
