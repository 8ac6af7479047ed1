# Renders pull requests, and reverts a commit or updates a branch when you run it by hand. Replace OWNER and COMMIT.
# See docs/guides/upgrading.md#render-pull-requests-in-ci for the secret RENDER_TOKEN.
#
# A successful run may log `CONFLICT` and `could not revert`, because Git reports the rendered files before the job
# renders them again. If someone has already pushed to the branch revert-RUN-ATTEMPT, the push fails. Run the job again
# in that case, because each attempt gets a new name.
name: render
on:
  pull_request:
  workflow_dispatch:
    inputs:
      revert:
        description: A commit of main to revert
      branch:
        description: Or a branch to merge main into
permissions:
  contents: read
jobs:
  render:
    if: github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-24.04
    steps:
    - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      with:
        ref: ${{ github.event.pull_request.head.sha }}
        persist-credentials: false
    - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      with:
        python-version: "3.12"
    - name: Install into this job's own directory, because pip would keep an earlier commit
      run: |
        python3 -I -m venv --clear "$RUNNER_TEMP/kagent"
        "$RUNNER_TEMP/kagent/bin/pip" install "git+https://github.com/OWNER/kagent-gitops@COMMIT"
        echo "$RUNNER_TEMP/kagent/bin" >> "$GITHUB_PATH"
    - run: kagent-render render
    - env:
        GH_TOKEN: ${{ secrets.RENDER_TOKEN }}
        GH_ENTERPRISE_TOKEN: ${{ secrets.RENDER_TOKEN }} # for GitHub Enterprise Server
      run: |
        git add --all
        git diff --cached --quiet && exit
        git -c user.name=kagent-render -c user.email=kagent-render@users.noreply.github.com commit -m Render
        git -c credential.helper='!gh auth git-credential' push origin "HEAD:refs/heads/$GITHUB_HEAD_REF"
  revert-or-merge:
    if: github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    steps:
    - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      with:
        fetch-depth: 0
        persist-credentials: false
    - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
      with:
        python-version: "3.12"
    - name: Install into this job's own directory, because pip would keep an earlier commit
      run: |
        python3 -I -m venv --clear "$RUNNER_TEMP/kagent"
        "$RUNNER_TEMP/kagent/bin/pip" install "git+https://github.com/OWNER/kagent-gitops@COMMIT"
        echo "$RUNNER_TEMP/kagent/bin" >> "$GITHUB_PATH"
    - env:
        REVERT: ${{ inputs.revert }}
        BRANCH: ${{ inputs.branch }}
      run: |
        fail() { echo "::error::$1"; exit 1; }
        has_conflicts() { git diff --name-only --diff-filter=U -- "$@" | grep .; }
        REVERT=${REVERT// /} BRANCH=${BRANCH// /}
        git config user.name kagent-render
        git config user.email kagent-render@users.noreply.github.com
        # The short name origin/main could also be a tag.
        main=refs/remotes/origin/main
        if [ -n "$REVERT" ] && [ -z "$BRANCH" ]; then
          git merge-base --is-ancestor "$REVERT" "$main" || fail "$REVERT is not a commit of main"
          # Always start from main, because anyone could have put commits on an existing branch.
          git switch --create "revert-$GITHUB_RUN_ID-$GITHUB_RUN_ATTEMPT" "$main"
          git revert --no-commit --mainline 1 "$REVERT" || has_conflicts
        elif [ -z "$REVERT" ] && [ "${BRANCH:-main}" != main ]; then
          git switch --force-create "$BRANCH" "refs/remotes/origin/$BRANCH" || fail "There is no branch $BRANCH"
          git merge --no-commit --no-ff "$main" || has_conflicts
        else
          fail "Enter either a commit, or a branch other than main"
        fi
        if has_conflicts ':(exclude,glob)**/rendered/**'; then
          fail "The sources conflict. Resolve that in a clone, and then run kagent-render render"
        fi
    - run: kagent-render render
    - env:
        GH_TOKEN: ${{ secrets.RENDER_TOKEN }}
        GH_ENTERPRISE_TOKEN: ${{ secrets.RENDER_TOKEN }} # for GitHub Enterprise Server
        REVERT: ${{ inputs.revert }}
      run: |
        git add --all
        if [ -n "${REVERT// /}" ] && git diff --cached --quiet; then
          echo "::error::Nothing to revert, because main no longer has that commit's changes"
          exit 1
        fi
        # Git has prepared no message if the branch already had all of main.
        [ ! -e .git/MERGE_MSG ] || git commit --no-edit --cleanup=strip
        git -c credential.helper='!gh auth git-credential' push origin HEAD
        if [ -n "${REVERT// /}" ]; then
          link=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/pull/new/$(git branch --show-current)
          echo "Open the pull request: $link" | tee -a "$GITHUB_STEP_SUMMARY"
        fi
