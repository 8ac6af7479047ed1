# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/chief-runtime-4813b202acae.yaml
- actortemplates/chief-runtime-aide-judge-17dd90f61214.yaml
- actortemplates/chief-runtime-team-8af0e0eb74d8.yaml
