# Adds TLS to deploy/kubernetes. The Secret kvstore-tls must contain tls.crt, tls.key and ca.crt, and the certificate
# must be valid for every host in NODES of the nodes and of the proxies, and for primary.kvstore.
#   kubectl apply -k deploy/kubernetes-tls
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../kubernetes
patches:
  - path: nodes.yaml
  - path: primary.yaml
  - path: web.yaml
