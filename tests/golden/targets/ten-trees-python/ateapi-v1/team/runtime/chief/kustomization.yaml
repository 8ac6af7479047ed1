# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/chief-runtime-aide-judge-87bc1d36d20f.yaml
- actortemplates/chief-runtime-dbe9c2854268.yaml
- actortemplates/chief-runtime-team-4db40d2a5b42.yaml
- revision.lock.yaml
