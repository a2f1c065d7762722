#!/usr/bin/env bash
# The Kubernetes cluster of `.ci/nightly kubernetes`: three machines in kind. Needs root, Docker, kind and kubectl.
#
#   kind.sh up                  starts the cluster, and prints the path of its KUBECONFIG
#   kind.sh load-image NAME...  copies images from Docker to every machine
#   kind.sh kubectl ARG...      runs kubectl for this cluster
#   kind.sh run COMMAND...      runs a program of this computer in the network of machine 1, where Services resolve
#   kind.sh stop-node N         cuts the power of machine N
#   kind.sh start-node N        starts it again
#   kind.sh down                deletes the cluster and its volumes
set -euo pipefail

name=kvstore-ci
state=/var/tmp/$name-kind
export KUBECONFIG=$state/kubeconfig

container() { if (($1 == 1)); then echo "$name-worker"; else echo "$name-worker$1"; fi; }

# The volumes of kind's own storage class are tied to one machine, so a drain could not move their pods. These can be
# mounted anywhere, like the disks of a cloud. Each serves one claim, once.
print_volumes() {
  cat <<YAML
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: shared, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
YAML
  for i in {1..40}; do
    mkdir -p "$state/volumes/$i"
    cat <<YAML
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$i}
spec:
  storageClassName: shared
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /volumes/$i}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}
YAML
  done
}

up() {
  local worker="{role: worker, extraMounts: [{hostPath: $state/volumes, containerPath: /volumes}]}"
  mkdir -p "$state/volumes"
  kind create cluster --name $name --wait 5m --config - >&2 <<YAML
apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
nodes: [{role: control-plane}, $worker, $worker, $worker]
YAML
  {
    kubectl wait nodes --all --for condition=Ready --timeout 5m
    kubectl delete storageclass standard
    print_volumes | kubectl create --filename -

    # A power cut is not meant to test the cluster's DNS.
    kubectl --namespace kube-system patch deployment coredns \
      --patch '{"spec": {"template": {"spec": {"nodeSelector": {"node-role.kubernetes.io/control-plane": ""}}}}}'
    kubectl --namespace kube-system rollout status deployment coredns --timeout 5m
  } >&2
  printf 'nameserver %s\nsearch svc.cluster.local cluster.local\noptions ndots:5\n' \
    "$(kubectl --namespace kube-system get service kube-dns --output 'jsonpath={.spec.clusterIP}')" >"$state/resolv.conf"
  echo "$KUBECONFIG"
}

case ${1:-} in
  up) up ;;
  load-image) kind load docker-image --name $name "${@:2}" ;;
  kubectl) kubectl "${@:2}" ;;
  run)
    # shellcheck disable=SC2016 # The inner shell expands these.
    nsenter --target "$(docker inspect --format '{{.State.Pid}}' "$(container 1)")" --net \
      unshare --mount sh -c 'mount --bind "$0" /etc/resolv.conf && exec "$@"' "$state/resolv.conf" "${@:2}"
    ;;
  stop-node)
    docker exec "$(container "$2")" ip link set eth0 down # First, so that no connection is closed.
    docker kill "$(container "$2")"
    ;;
  start-node) docker start "$(container "$2")" ;;
  down) kind delete cluster --name $name && rm -rf "$state" ;;
  *) sed -n '2,10s/^# \?//p' "$0" >&2 && exit 2 ;;
esac
