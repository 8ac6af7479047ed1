# Settings for `kagent-apply serve`. The store URL comes from a Secret; see deployment.yaml.
repo: https://git.example.com/agents.git
ref: main
listen: 0.0.0.0:8084
metrics-listen: 0.0.0.0:8086
tls-cert: /etc/kagent-apply/tls/tls.crt
tls-key: /etc/kagent-apply/tls/tls.key
state: /var/lib/kagent-apply
substrate: dns:///api.ate-system.svc:443
target: ateapi/v0.4
substrate-ca: /etc/kagent-apply/substrate/ca.crt
substrate-cert: /etc/kagent-apply/substrate/tls.crt
substrate-key: /etc/kagent-apply/substrate/tls.key
oidc-issuer: https://issuer.example.com
oidc-audiences: kagent-apply
drain: 25
log-format: json
