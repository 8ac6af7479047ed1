"""Link Kubernetes objects by their references and by the requests that they pass on."""
