apiVersion: render.kagent.dev/v1alpha1
kind: ArtifactIndex
artifacts:
- source:
    s3:
      bucket: agent-content
      key: plugins/repository-practices.zip
      versionId: 3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY
  treeDigest: sha256:54f4234bb3cb4607f601d0ea65afabd47e0faffd7b10bbef5a4778be1ace64a6
