apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata:
  namespace: kubeagents-system
  name: platform-agent
spec:
  harness:
    clusterName: cluster-a
    location: europe-west1
    projectId: example-project
    tuning:
      platform:
        maxTurns: 150
  integration:
    googleChat:
      enabled: true
      projectId: example-project
      topicName: agent-chat
      subscriptionName: agent-chat-platform
      allowedUsers:
      - oncall@example.com
