# A fixed address for each node, by which the proxies reach it. A restarted pod has a new IP address, and DNS caches
# return the old one for its name in the headless Service for up to 30 s, during which the node may already lead.
apiVersion: v1
kind: Service
metadata: {name: kvstore-0}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: kvstore-0}
  ports: [{name: http, port: 8080}, {name: redis, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: kvstore-1}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: kvstore-1}
  ports: [{name: http, port: 8080}, {name: redis, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: kvstore-2}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: kvstore-2}
  ports: [{name: http, port: 8080}, {name: redis, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: kvstore-3}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: kvstore-3}
  ports: [{name: http, port: 8080}, {name: redis, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: kvstore-4}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: kvstore-4}
  ports: [{name: http, port: 8080}, {name: redis, port: 6379}]
---
apiVersion: v1
kind: Service
metadata: {name: kvstore-5}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: kvstore-5}
  ports: [{name: http, port: 8080}, {name: redis, port: 6379}]
