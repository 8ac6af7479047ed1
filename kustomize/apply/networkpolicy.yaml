apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kagent-apply
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kagent-apply
  policyTypes: [Ingress, Egress]
  ingress:
  # Clients, which must authenticate. Give this label to each namespace in which a client or its proxy runs.
  - from:
    - namespaceSelector:
        matchLabels:
          apply.kagent.dev/client: "true"
    ports:
    - port: 8084
      protocol: TCP
    - port: 8083
      protocol: TCP
  # Actors that call Dedicated sub-agents, through Substrate's egress gateway.
  # Add the namespaces of your WorkerPools if their traffic does not pass through it.
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: ate-system
    ports:
    - port: 8085
      protocol: TCP
  # Prometheus only: this port is unauthenticated and reveals agent names and errors.
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: 8086
      protocol: TCP
  egress:
  # DNS
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kube-system
    ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  # The Git server and the OIDC issuer. Narrow this if their addresses are fixed. Add port 22 for SSH.
  - to:
    - ipBlock:
        cidr: 0.0.0.0/0
        except: [169.254.0.0/16]
    - ipBlock:
        cidr: ::/0
        except: [fe80::/10]
    ports:
    - port: 443
      protocol: TCP
  # PostgreSQL, at any address
  - ports:
    - port: 5432
      protocol: TCP
  # Substrate's API and router, on all ports, because Pod ports can differ from Service ports.
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: ate-system
