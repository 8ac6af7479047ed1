apiVersion: render.kagent.dev/v1alpha1
kind: PlatformAgentLock
metadata:
  namespace: default-profile
  name: platform-agent
spec:
  format: 1
  target: kustomize
  settings:
    kubeVersion: "1.35"
  platformAgent:
    name: platform-agent
    harness.clusterName: cluster-a
    harness.location: us-central1-a
    harness.projectId: example-project
  plugins:
    stockouthandler:
      image: registry.example.com/plugins/stockouthandler:v1.0.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
      imagePullPolicy: IfNotPresent
      env.SLACK_API_TOKEN.valueFrom.secretKeyRef.name: slack-secrets
      env.SLACK_API_TOKEN.valueFrom.secretKeyRef.key: api-token
      config.platform_toolsets.google_chat:
        - stockout
  images:
    registry.example.com/plugins/stockouthandler:v1.0.0@sha256:0000000000000000000000000000000000000000000000000000000000000000:
      digest: sha256:0000000000000000000000000000000000000000000000000000000000000000
      problems:
        - NotInspected
  digests:
    configmap.yaml: sha256:3e7e9636fa839078605fdf8164e53e46a8e6585588d7526577ed93519406067d
    gateway.yaml: sha256:835be6312cb1325ceac0727d1adda2f5a2a9708794fdd3f8d5fc592f9f7f932f
  revision: sha256:b0b65b883c18f63190fd9407549f45c569dfb378d4fd4ef2a28af0650a4ff2ab
