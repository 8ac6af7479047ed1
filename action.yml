name: kagent-render
description: Review what a pull request lets agents do, and check that their locks are up to date
branding:
  icon: check-square
  color: blue
inputs:
  path:
    description: Directory in which to look for projects
    default: "."
  strict:
    description: Treat warnings as errors
    default: "false"
  diff:
    description: Add a review of the agent changes to the job summary
    default: "true"
  base:
    description: Revision to compare with. Defaults to the target branch of the pull request
    default: ""
  download-charts:
    description: Whether the review may download Helm charts, anonymously. If not, changing their values fails the review.
    default: "true"
  output-branch:
    description: Fetched ref that holds the output, such as `origin/deploy`. The review then replaces the check
    default: ""
  fail-on:
    description: Fail on a risky change (`risk`), on any gain in access (`widening`), or `never`
    default: risk
  author-may-approve:
    description: Whether the author of a pull request may add the approval label. This suits a repository with one maintainer.
    default: "false"
  approval-label:
    description: Label with which a reviewer approves a failing review. A later push needs a new approval
    default: agent-access-approved
  comment:
    description: Post the review as a pull request comment, if the token has permission
    default: "true"
  comment-author:
    description: Login that the token belongs to. Used to find the comment from an earlier run
    default: github-actions[bot]
  token:
    description: Token for posting the comment
    default: ${{ github.token }}
outputs:
  sarif:
    description: Path of a report for github/codeql-action/upload-sarif. Empty if the check could not run
    value: ${{ steps.check.outputs.sarif }}
  changed:
    description: Whether the pull request changes any agent (`true` or `false`). Empty if the review was skipped
    value: ${{ steps.review.outputs.changed }}
runs:
  using: composite
  steps:
  - name: Install kagent-render
    shell: bash
    run: '"$GITHUB_ACTION_PATH/action/install"'
  - name: Check
    id: check
    if: ${{ inputs.output-branch == '' }}
    shell: bash
    env:
      INPUT_PATH: ${{ inputs.path }}
      INPUT_STRICT: ${{ inputs.strict }}
    run: '"$GITHUB_ACTION_PATH/action/check"'
  - name: Review
    id: review
    if: ${{ !cancelled() && inputs.diff == 'true' && github.event_name == 'pull_request' }}
    shell: bash
    env:
      INPUT_PATH: ${{ inputs.path }}
      INPUT_BASE: ${{ inputs.base }}
      INPUT_OUTPUT_BRANCH: ${{ inputs.output-branch }}
      INPUT_DOWNLOAD_CHARTS: ${{ inputs.download-charts }}
      INPUT_FAIL_ON: ${{ inputs.fail-on }}
      INPUT_APPROVAL_LABEL: ${{ inputs.approval-label }}
      INPUT_AUTHOR_MAY_APPROVE: ${{ inputs.author-may-approve }}
      PULL_LABEL_ADDED: ${{ github.event.action == 'labeled' && github.event.label.name || '' }}
      PULL_LABELED_BY: ${{ github.event.sender.login }}
      PULL_AUTHOR: ${{ github.event.pull_request.user.login }}
      PULL_RETARGETED: ${{ github.event.changes.base != null }}
      INPUT_COMMENT: ${{ inputs.comment }}
      COMMENT_AUTHOR: ${{ inputs.comment-author }}
      GH_TOKEN: ${{ inputs.token }}
      PULL_REQUEST: ${{ github.event.pull_request.number }}
      BASE_COMMIT: ${{ github.event.pull_request.base.sha }}
      HEAD_COMMIT: ${{ github.event.pull_request.head.sha }}
    run: '"$GITHUB_ACTION_PATH/action/review"'
