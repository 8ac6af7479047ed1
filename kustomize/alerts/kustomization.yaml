# Alerts for the Prometheus operator. Prometheus must scrape the `metrics` port of kagent-apply.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kagent
resources:
- rules.yaml
