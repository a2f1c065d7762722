# A pod for running `kvstore backup restore` on the volume of kvstore-0 while the nodes are stopped. The kustomization
# does not include it. See "Backup and restore" in docs/operations.md.
apiVersion: v1
kind: Pod
metadata:
  name: kvstore-restore
  namespace: kvstore
spec:
  automountServiceAccountToken: false
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    runAsUser: 1654
    fsGroup: 1654
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: restore
      image: kvstore-node
      imagePullPolicy: IfNotPresent
      command: [sleep, infinity]
      envFrom:
        - secretRef: {name: kvstore-backup, optional: true}
      resources:
        requests: {cpu: 50m, memory: 192Mi}
        limits: {memory: 1Gi}
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-kvstore-0}
    - name: tmp
      emptyDir: {}
