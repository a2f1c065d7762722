# Adds and removes members before an upgrade or a rollback changes the pods. Takes the arguments of kvstore member sync.
# shellcheck shell=bash
set -euo pipefail
[[ -n ${INSTALLED_REPLICAS:-} ]] || exit 0
installed_shards=${INSTALLED_SHARDS:-1}
if (((installed_shards == 1) != (SHARD_COUNT == 1))); then
  echo "shards cannot change from or to 1 in an upgrade. Install another release, and import the data."
  exit 1
fi

# The pods of an earlier chart stop whenever they are told to, so their rollout must not begin with a node down.
if [[ -z ${INSTALLED_PODS_WAIT_TO_STOP:-} ]]; then
  kvstore member wait-to-stop --max-time 30 || (($? != 3)) || {
    echo "Restarting the pods now would stop all writes. Bring the missing node back, and upgrade again."
    exit 1
  }
fi

# If this takes too long, the upgrade fails with all pods in place. The move goes on, and the next upgrade continues.
if [[ -n ${SHARD_URLS:-} ]] && ((installed_shards > SHARD_COUNT)); then
  mapfile -t surplus < <(seq --format 'shard%.0f' $((SHARD_COUNT + 1)) "$installed_shards")
  kvstore shard remove "${surplus[@]}" --timeout 30 # That outlasts a failover.
fi
if [[ $INSTALLED_REPLICAS != "$REPLICAS" ]]; then
  exec kvstore member sync --skip-catch-up --max-time 120 "$@"
fi

# This undoes what a failed upgrade has left. It must not block an upgrade, which may be the repair of a broken cluster.
kvstore member sync --skip-catch-up --max-time 10 "$@" || echo "Continuing, because the number of nodes does not change."
