# Appends the sidecar and its volumes. A merge patch would put them first, and your own patches of `containers/0` would
# then change the sidecar instead of the repo server.
- op: add
  path: /spec/template/spec/containers/-
  value:
    name: kagent-render
    image: kagent-render
    command: [/var/run/argocd/argocd-cmp-server]
    env:
    # Both paths are on the volume because the root filesystem is read-only.
    - name: HOME
      value: /tmp/home
    - name: XDG_CACHE_HOME
      value: /tmp/cache
    securityContext:
      runAsNonRoot: true
      runAsUser: 999
      runAsGroup: 999
      readOnlyRootFilesystem: true
      allowPrivilegeEscalation: false
      privileged: false
      capabilities:
        drop: [ALL]
      seccompProfile:
        type: RuntimeDefault
    resources:
      requests:
        cpu: 100m
        memory: 128Mi
      limits:
        memory: 1Gi
    volumeMounts:
    - name: var-files
      mountPath: /var/run/argocd
    - name: plugins
      mountPath: /home/argocd/cmp-server/plugins
    - name: kagent-render-plugin
      mountPath: /home/argocd/cmp-server/config/plugin.yaml
      subPath: plugin.yaml
      readOnly: true
    - name: kagent-render-tmp
      mountPath: /tmp
    # The repo server may need the Pod's token, but the sidecar does not. Kubernetes leaves the token out of a container
    # that already has a mount at this path.
    - name: kagent-render-no-token
      mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      readOnly: true
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: kagent-render-plugin
    configMap:
      name: kagent-render-plugin
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: kagent-render-tmp
    emptyDir:
      sizeLimit: 2Gi
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: kagent-render-no-token
    emptyDir: {}
