# Create these by hand, so that pruning can never delete them and their Secrets.
apiVersion: v1
kind: Namespace
metadata:
  name: kagent
  labels:
    ate.dev/api-access: "true" # Substrate's NetworkPolicy admits only namespaces with this label.
---
apiVersion: v1
kind: Namespace
metadata:
  name: agent-team
  labels:
    apply.kagent.dev/client: "true" # The server's NetworkPolicy admits only clients from namespaces with this label.
---
apiVersion: v1
kind: Namespace
metadata:
  name: agent-workers
  labels:
    # Workers run as root, with SYS_ADMIN and a directory of their node. Give no team access to this namespace.
    pod-security.kubernetes.io/enforce: privileged
