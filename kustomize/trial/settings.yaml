# Every listener stays on the Pod's loopback address. The metrics port is off, because it has no authentication.
cluster: true
cluster-writes: nothing
state: /var/lib/kagent-apply
tokens: /tmp/tokens.yaml
