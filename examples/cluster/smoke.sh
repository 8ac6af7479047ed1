#!/bin/sh
# Prove a deployment: create, talk, checkpoint, fork and delete through its server. This costs two short tasks.
# Options, such as --tls-ca, go to each kagent-apply command. The KAGENT_APPLY_* variables apply too.
set -eu
case ${1:--} in -*) echo "usage: smoke.sh AGENT [OPTION...]" >&2; exit 2 ;; esac
agent=$1 step=start instance='' checkpoint='' fork='' earlier=''
shift
for option in "$@"; do
  case $option in -o* | --output*) echo "error: smoke.sh chooses the output format itself" >&2; exit 2 ;; esac
done

begin() { step=$1; echo "$1: $2"; }

# Run a command that creates something, and print its ID.
create() {
  trap '' HUP INT TERM # Wait for the ID, or the cleanup would miss it. This runs in a subshell.
  created=$(kagent-apply "$@" --color never) || return
  echo "$created" | awk '$1 == "id" { print $2 }'
}

# Run a task. It can complete without its sandbox's state or an MCP server, but then it has a notice.
talk() {
  task=$(kagent-apply send "$@" --output json) || return
  case $task in *'"kagent.dev/notices"'*) echo "error: the task completed only with the notice above" >&2; return 1 ;; esac
}

# Print the IDs of this agent's instances that are still being created, or have failed.
list_unfinished() {
  kagent-apply list "$@" --color never 2>/dev/null | grep -F " ${agent##*/} " | grep -E ' (CREATING|FAILED) ' |
    grep -oE '[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}' || true
}

# Delete the instance whose ID is the first argument, unless it was there before this script started.
delete_instance() {
  case $earlier in *"$1"*) return 0 ;; esac
  # The first request may only interrupt an operation that is stuck.
  kagent-apply delete "$@" >/dev/null || { sleep 10; kagent-apply delete "$@" >/dev/null; } || left="$left $1"
}

clean_up() {
  left='' unfinished=''
  # A creation that fails or times out prints no ID, and the server may keep trying it.
  case $step in create | fork) unfinished=$(list_unfinished "$@") ;; esac
  for id in $unfinished $fork; do delete_instance "$id" "$@"; done
  # The checkpoint goes before its instance, whose deletion would otherwise warn that it remains.
  [ -z "$checkpoint" ] || kagent-apply checkpoint delete "$checkpoint" "$@" >/dev/null || left="$left $checkpoint"
  [ -z "$instance" ] || delete_instance "$instance" "$@"
  [ -z "$left" ] || { echo "error: could not delete$left" >&2; return 1; }
}

finish() {
  status=$?
  trap '' HUP INT TERM # An interrupt during the cleanup would leave the rest behind.
  trap - EXIT
  if clean_up "$@" && [ "$status" = 0 ]; then
    echo "Passed. Not checked: tool calls, Dedicated sub-agents and updates."
  else
    echo "FAILED at the step '$step'. The server's log and 'kagent-apply doctor' may say more." >&2
    exit 1
  fi
}

# In a trap, "$@" can be the arguments of whichever function was interrupted, so keep a quoted copy of the options.
options=''
for option in "$@"; do options="$options '$(printf %s "$option" | sed "s/'/'\\\\''/g")'"; done
# shellcheck disable=SC2064
trap "finish $options" EXIT
trap 'exit 1' HUP INT TERM
earlier=$(list_unfinished "$@")

begin create "the server's role in Substrate, and the agent's ActorTemplates"
instance=$(create create "$agent" "$@")
begin talk "a worker, a restore, the router, the egress gateway and the model"
talk "$instance" "This is a test. Call no tools, and remember the word juniper." "$@"
begin checkpoint "a snapshot in the bucket"
checkpoint=$(create checkpoint create "$instance" "$@")
begin fork "a new sandbox from that snapshot"
fork=$(create fork "$checkpoint" "$@")
talk "$fork" "Which word did I ask you to remember?" "$@"
# An agent with a narrow prompt may decline to answer, so this alone is no failure.
case $task in
  *[Jj]uniper*) echo "The fork remembers the word." ;;
  *) echo "warning: the fork did not repeat the word, so its memory is not proven" >&2 ;;
esac
begin delete "both instances and the checkpoint"
