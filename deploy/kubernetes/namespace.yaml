apiVersion: v1
kind: Namespace
metadata:
  name: kvstore
  labels:
    # Rejects any pod that does not meet the restricted Pod Security Standard.
    pod-security.kubernetes.io/enforce: restricted
