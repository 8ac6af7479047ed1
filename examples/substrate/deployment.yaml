apiVersion: apps/v1
kind: Deployment
metadata:
  name: kagent-apply
  namespace: agent-team
spec:
  template:
    spec:
      containers:
      - name: kagent-apply
        image: kagent-apply:trial # This image cannot run agents by itself.
        volumeMounts:
        - {mountPath: /etc/kagent-apply/substrate, name: substrate, readOnly: true}
      volumes:
      # Substrate issues this CA bundle and client certificate, and the kubelet renews them.
      - name: substrate
        projected:
          defaultMode: 0440
          sources:
          - clusterTrustBundle:
              signerName: servicedns.podcert.ate.dev/identity
              labelSelector:
                matchLabels:
                  podcert.ate.dev/canarying: live
              path: ca.crt
          - podCertificate:
              signerName: podidentity.podcert.ate.dev/identity
              keyType: ECDSAP256
              credentialBundlePath: client.pem
