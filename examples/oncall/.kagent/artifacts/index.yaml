apiVersion: render.kagent.dev/v1alpha1
kind: ArtifactIndex
artifacts:
- source:
    git:
      url: https://github.com/example/agents.git
      commit: aefe56e928c40071f1de90b2491dffa1e6cb528f
    path: skills/triage
  treeDigest: sha256:b4ea64974b049b57a46e37db59af892517ce95a7ec4209dd5851185ccb668d82
