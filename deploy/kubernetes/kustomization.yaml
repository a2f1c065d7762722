# Runs a KvStore cluster on Kubernetes. See docs/operations.md for the prerequisites.
#   kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kvstore
resources:
  - namespace.yaml
  - nodes.yaml
  - node-addresses.yaml
  - primary.yaml
  - web.yaml
  - dashboard.yaml
