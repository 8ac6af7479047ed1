# A kind cluster with the APIs through which Substrate gives certificates to Pods.
apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
featureGates:
  ClusterTrustBundle: true
  ClusterTrustBundleProjection: true
  PodCertificateRequest: true
runtimeConfig:
  certificates.k8s.io/v1beta1: "true"
