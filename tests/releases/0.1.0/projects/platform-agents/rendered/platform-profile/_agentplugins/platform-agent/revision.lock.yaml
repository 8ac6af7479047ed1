apiVersion: render.kagent.dev/v1alpha1
kind: PlatformAgentLock
metadata:
  namespace: platform-profile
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
    gkestockoutinvestigator:
      image: registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111
      targetProfile: platform
      config.approvals.cron_mode: approve
      config.platforms.pubsub.extra.subscriptions.stockouts.skills:
        - gkestockoutinvestigator:investigate
  images:
    registry.example.com/plugins/gke-stockout-investigator@sha256:1111111111111111111111111111111111111111111111111111111111111111:
      digest: sha256:1111111111111111111111111111111111111111111111111111111111111111
      problems:
        - NotInspected
  digests:
    configmap.yaml: sha256:672cf6907a5acb2d812f7a93a3a734672e6ed56996f2552a694d0c14aa5ca1fd
    gateway.yaml: sha256:f88c54ea3a9854a27b1e449ef7a96a8a721d8674ed20c00e65b18109ae431c9a
  revision: sha256:59569870471287ba1b45e8fbc6eb630894db18a88c256d82fcbe17874b553581
