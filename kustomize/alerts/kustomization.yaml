# Alerts and scraping for the Prometheus operator.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kagent
resources:
- rules.yaml
- podmonitor.yaml
