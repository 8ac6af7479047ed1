#!/usr/bin/env bash
# Take the proposal's example through all four uses: the pre-commit hook, the review, the Argo CD plugin and gRPC.
# Usage: demo.sh BIN, where BIN is the directory that contains python, kagent-render and kagent-apply.
set -euo pipefail
unset CDPATH
PATH=$(cd "${1:?usage: demo.sh BIN}" && pwd):$PATH
examples=$(cd "$(dirname "$0")" && pwd)
workdir=$(mktemp -d)
model="" server=""

# The user's own settings must not reach the demo, and the demo must leave nothing in their home directory.
unset "${!KAGENT_@}" "${!AWS_@}" "${!GIT_@}" "${!OTEL_@}" "${!OPENAI_@}" FORCE_COLOR
unset {http,https,all,grpc,no}_proxy {HTTP,HTTPS,ALL}_PROXY
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1 GIT_PAGER=cat COLUMNS=80 NO_PROXY=127.0.0.1,localhost
export XDG_CACHE_HOME="$workdir/cache" XDG_STATE_HOME="$workdir/state" XDG_CONFIG_HOME="$workdir/config"
# The first run compiles every Python module that it imports, which can take minutes on a busy machine.
patience=600

cleanup() {
  local status=$?
  for process in $server $model; do
    { kill "$process" && wait "$process"; } 2>/dev/null || true
  done
  case $status in
    0 | 130 | 143) rm -rf "$workdir" ;;
    *) echo "The demo failed. Its files and logs are kept in $workdir" >&2 ;;
  esac
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

heading() { printf '\n# %s\n' "$*"; }

# Print a command as a user would type it.
show() {
  local word line='$'
  for word; do
    case $word in *' '*) word="\"$word\"" ;; esac
    if ((${#line} + ${#word} > 77)); then
      printf '%s \\\n' "$line"
      line='   '
    fi
    line="$line $word"
  done
  printf '%s\n' "$line"
}

run() {
  show "$@"
  "$@"
}

send() {
  show kagent-apply send "$@"
  kagent-apply send "$@" --timeout $patience
}

# Run a command that is meant to refuse something, which it does with exit status 1.
run_refused() {
  local status=0
  run "$@" || status=$?
  [ $status = 1 ]
}

commit() {
  git add .
  git commit --quiet --message "$1" 2>"$workdir/commit.log"
  show git commit --message "$1"
}

# Create an instance, print one line about it, and set `id` to its short ID.
create() {
  show kagent-apply create "$@"
  kagent-apply create "$@" --timeout $patience >"$workdir/created"
  id=$(awk '$1 == "id" {print substr($2, length($2) - 7)}' "$workdir/created")
  awk -v id="$id" '$1 == "state" {line = line "  " $2} $1 == "revision" {line = line "  " substr($2, 1, 19)}
    END {print id line}' "$workdir/created"
}

# Wait until the server's log has a line that matches $1. If it stops or takes too long, show the log.
wait_for_log() {
  local deadline=$((SECONDS + patience))
  until grep -q "$1" "$workdir/serve.log"; do
    kill -0 "$server" 2>/dev/null || { cat "$workdir/serve.log" >&2; wait "$server"; exit 1; }
    ((SECONDS < deadline)) || { cat "$workdir/serve.log" >&2 && exit 1; }
    sleep 0.2
  done
}

# Replace text in a file. The options of `sed -i` differ between Linux and macOS.
edit() {
  sed "$2" "$1" >"$workdir/edited"
  cp "$workdir/edited" "$1"
}

cp -R "$examples/incident" "$workdir/team"
cd "$workdir/team"
# The skill's copy stays, with the lock that pins it, because its S3 bucket does not exist.
rm -r rendered/*/*/*/actortemplates
git init --quiet
git config user.name demo
git config user.email demo@example.com

echo "# The model is scripted, and local processes stand in for Substrate's sandboxes."
echo "# Some commands' output is shortened."
heading "1. Render a Harness and three AgentTemplates, and commit the output."
run kagent-render render
commit "Add three agents"

heading "2. Add one line to the model that all three agents share."
mkdir -p .git/hooks
printf '#!/bin/sh\nexec kagent-render render --staged --exit-code\n' >.git/hooks/pre-commit
chmod +x .git/hooks/pre-commit
echo "  openAI: {baseUrl: https://proxy.example.net/v1}" | tee -a agents/default-model.yaml | sed 's/^/+/'
echo "# The pre-commit hook updates their locks."
run_refused git commit --all --message "Use a proxy" 2>&1 | grep -v -e ^modified -e hint:
echo "# The review finds that the line redirects the API key, and fails."
run_refused kagent-render diff --fail-on risk

heading "3. The Argo CD plugin deploys only output that matches its sources."
echo "# Undo the edit of the manifest, but leave the proxy in the output."
run git restore agents
# The error also names the edited line and its agents, which the review has just shown.
run_refused kagent-render generate 2>&1 | sed -e 's/; changed:.*//' -e '/-->/d' -e '/^$/d'
run git restore rendered
show kagent-render generate '>' /dev/null
kagent-render generate >/dev/null

heading "4. Call CreateAgentInstance over gRPC. The agent asks both sub-agents."
mkfifo "$workdir/url"
PYTHONPATH="$examples/.." python -m scripts.demo_model >"$workdir/url" &
model=$!
read -r model_url <"$workdir/url"
show kagent-apply serve --base-url "$model_url" '&'
: >"$workdir/serve.log"
kagent-apply serve --base-url "$model_url" --listen 127.0.0.1:0 --poll 0.5 --log-format text 2>"$workdir/serve.log" &
server=$!
wait_for_log 'ready on '
KAGENT_APPLY_SERVER=$(sed -n 's/.*ready on //p' "$workdir/serve.log")
export KAGENT_APPLY_SERVER
echo "ready on $KAGENT_APPLY_SERVER"
create incident-coordinator --request-id incident-1
old=$id
send "$old" "Checkout has been timing out since 14:05."

heading "5. Commit a new prompt. The old instance stays pinned to its revision."
edit agents/incident-coordinator.yaml 's/Coordinate the incident investigation./Find the cause. Blame nobody./'
git diff --unified=0 agents | grep '^[-+] '
run kagent-render render 2>&1 | grep -e '^\$' -e changed
commit "Blame nobody"
wait_for_log "serving new revision.*commit=$(git rev-parse --short=12 HEAD)"
create incident-coordinator --request-id incident-2
send "$old" "What is your job?"
send "$id" "What is your job?"

heading "To set this up for your own agents, start with docs/index.md."
