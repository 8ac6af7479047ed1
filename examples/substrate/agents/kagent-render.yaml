apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: ateapi/v1
  subAgents:
    url: http://kagent-apply.agent-team.svc.cluster.local:8085 # ../service.yaml
  artifacts:
    # The skill's bucket does not exist. The renderer uses the copy in `rendered`, which the lock pins.
    s3:
      region: eu-central-1
    oci:
      insecure: ["localhost:5001"] # The trial's registry has no TLS.
      # platform: linux/arm64 # Uncomment this on an Arm machine. The default is linux/amd64.
