"""`kubeagents.x-k8s.io/v1alpha1`, the API of the kube-agents operator."""
