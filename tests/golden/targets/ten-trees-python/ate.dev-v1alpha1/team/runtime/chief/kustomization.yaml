# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/chief-runtime-432da397e0bb.yaml
- actortemplates/chief-runtime-aide-judge-c87ccb96cb2c.yaml
- actortemplates/chief-runtime-team-59c3c22a3bfb.yaml
- revision.lock.yaml
