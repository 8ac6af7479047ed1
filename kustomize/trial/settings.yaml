# Every listener stays on the Pod's loopback address. The metrics port is off, because it has no authentication.
cluster: true
cluster-writes: nothing
delete-templates-after: never
state: /var/lib/kagent-apply
tokens: /tmp/tokens.yaml
# The Pod has 1 GiB of memory and 2 GiB of disk.
max-actors: 4
delete-idle-after: 24h
