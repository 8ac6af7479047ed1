# These replace the trial's settings. Every listener still stays on the Pod's loopback address.
cluster: true
cluster-writes: nothing
delete-templates-after: never
state: /var/lib/kagent-apply
tokens: /tmp/tokens.yaml
delete-idle-after: 24h
substrate: dns:///api.ate-system.svc:443
substrate-router: atenet-router.ate-system.svc:443
substrate-ca: /etc/kagent-apply/substrate/ca.crt
substrate-cert: /etc/kagent-apply/substrate/client.pem
