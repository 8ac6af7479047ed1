# These replace the trial's settings. Only the listener for sandboxes leaves the Pod's loopback address.
cluster: true
cluster-writes: nothing
delete-templates-after: never
state: /var/lib/kagent-apply
tokens: /tmp/tokens.yaml
delete-idle-after: 24h
tools-listen: 0.0.0.0:8085
# By default, Substrate's egress gateway trusts only public CAs, which issue no certificate for a Service.
tools-plaintext: true
substrate: dns:///api.ate-system.svc:443
substrate-router: atenet-router.ate-system.svc:443
substrate-ca: /etc/kagent-apply/substrate/ca.crt
substrate-cert: /etc/kagent-apply/substrate/client.pem
