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
    configmap.yaml: sha256:d3a531bdaeda264eb06072da838f40cf184e6178cbfb1e8889fa9549e0d10e54
    gateway.yaml: sha256:32b8d572d5f28c796b0313599c9755723e8abf8d4fec6cdccab242b924c3573f
  revision: sha256:ae30c9e3a40a56d4e84f144b7cc9f9530f0b85177c5d85da49c0a39894030a30
