# These replace the trial's settings. Only the listener for sandboxes leaves the Pod's loopback address.
cluster: true
cluster-writes: nothing
delete-templates-after: never
state: /var/lib/kagent-apply
tokens: /tmp/tokens.yaml
delete-idle-after: 24h
tools-listen: 0.0.0.0:8085
# Substrate's egress gateway accepts only publicly trusted certificates, which a Service cannot have.
tools-plaintext: true
substrate: dns:///api.ate-system.svc:443
substrate-router: atenet-router.ate-system.svc:443
substrate-ca: /etc/kagent-apply/substrate/ca.crt
substrate-cert: /etc/kagent-apply/substrate/client.pem
