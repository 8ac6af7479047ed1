# Checks every pin of MCP tools once a day, and opens a pull request for those that have drifted. Replace OWNER and COMMIT.
# See docs/guides/tools.md#open-a-pull-request-when-tools-drift for the secret DRIFT_TOKEN.
on:
  schedule: [{cron: "17 5 * * *"}]
permissions: {contents: read}
jobs:
  drift:
    runs-on: self-hosted
    env:
      GH_TOKEN: ${{ secrets.DRIFT_TOKEN }}
      GH_ENTERPRISE_TOKEN: ${{ secrets.DRIFT_TOKEN }} # for GitHub Enterprise Server
    steps:
    - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      with: {persist-credentials: false}
    - name: Install into this job's own directory, because pip would keep an earlier commit
      run: |
        python3 -I -m venv --clear "$RUNNER_TEMP/kagent"
        "$RUNNER_TEMP/kagent/bin/pip" install "kagent-gitops[local] @ git+https://github.com/OWNER/kagent-gitops@COMMIT"
        echo "$RUNNER_TEMP/kagent/bin" >> "$GITHUB_PATH"
    - run: |
        for pin in .kagent/tools/*/*.yaml; do
          server=${pin#.kagent/tools/}
          kagent-apply tools check "${server%.yaml}" && continue
          kagent-apply tools pin "${server%.yaml}" || echo "::warning::$pin was not checked"
        done
        test -z "$(git status --porcelain)" && exit 0
        kagent-render render --keep-going || echo "An agent uses a tool that was removed."
        git switch -C tool-drift
        git add -A
        git -c user.name=drift -c user.email=drift@example.com commit -m "Update the tool pins"
        git -c credential.helper='!gh auth git-credential' push --force origin tool-drift
        export GH_HOST=${GITHUB_SERVER_URL#https://}
        gh pr list --head tool-drift | grep -q . || gh pr create --fill
