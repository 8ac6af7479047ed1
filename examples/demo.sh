#!/usr/bin/env bash
# Render a copy of examples/incident, review a change to it, and run an instance on the local backend.
# Usage: demo.sh BIN, where BIN is the directory that contains kagent-render and kagent-apply.
set -euo pipefail
PATH=$(cd "${1:?usage: demo.sh BIN}" && pwd):$PATH
examples=$(cd "$(dirname "$0")" && pwd)
workdir=$(mktemp -d)
server=""
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1 XDG_CACHE_HOME="$workdir/cache"

cleanup() {
  [ -z "$server" ] || { kill "$server" && wait "$server"; } 2>/dev/null || true
  rm -rf "$workdir"
}
trap cleanup EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

heading() { printf '\n# %s\n' "$*"; }
run() {
  printf '$ %s\n' "$*"
  "$@"
}

cp -R "$examples/incident" "$workdir/team"
cd "$workdir/team"
rm -r rendered

heading "Compile three agents into locks and ActorTemplates."
run kagent-render render
git init --quiet
git add .
git -c user.name=demo -c user.email=demo@example.com commit --quiet --message "Add three agents"

heading "Give the coordinator a new tool, render again and review the change."
git apply "$examples/demo.patch"
kagent-render render >/dev/null 2>&1
run kagent-render diff

heading "Serve the committed agents. --echo replaces each runtime image with a built-in stub."
printf '$ kagent-apply serve --echo\n'
: >"$workdir/log" # create it before grep reads it
kagent-apply serve --echo --state "$workdir/state" --drain 2 --listen 127.0.0.1:0 --log-format text 2>"$workdir/log" &
server=$!
until grep -q 'ready on ' "$workdir/log"; do
  kill -0 "$server" 2>/dev/null || { cat "$workdir/log" >&2; exit 1; }
  sleep 0.1
done
KAGENT_APPLY_SERVER=$(sed -n 's/.*ready on //p' "$workdir/log")
export KAGENT_APPLY_SERVER
echo "ready on $KAGENT_APPLY_SERVER"
run kagent-apply revisions

heading "Create an instance. Repeating the request returns the same instance."
agent=(-n agent-team --harness python-runtime --template incident-coordinator)
run kagent-apply create "${agent[@]}" --request-id demo | tee "$workdir/created"
run kagent-apply create "${agent[@]}" --request-id demo | sed -n 1,4p
id=$(sed -n 's/^id  *//p' "$workdir/created")

heading "Suspend, resume and delete it."
for operation in suspend resume delete; do
  run kagent-apply "$operation" -n agent-team "$id" | grep -e '^\$' -e '^state'
done
