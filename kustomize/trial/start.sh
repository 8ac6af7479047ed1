# Starts the trial server, which refuses a token that is empty or short.
set -eu
umask 077
cat >/tmp/tokens.yaml <<END
apiVersion: apply.kagent.dev/v1alpha1
kind: TokenList
spec:
  tokens:
  - {subject: trial, token: "$(cat "$KAGENT_APPLY_TOKEN_FILE")"}
END

if grep -q '^substrate:' "$KAGENT_APPLY_CONFIG"; then
  exec kagent-apply serve
fi
echo "This trial is not a sandbox: agents share the server's files, credentials and network." >&2
if env | grep -qE '^([A-Z_]+_API_KEY|KAGENT_APPLY_BASE_URL)=.'; then
  exec kagent-apply serve
fi
echo "Agents echo until the Secret kagent-apply-model has a model's key." >&2
exec kagent-apply serve --echo
