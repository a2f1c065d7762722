# Adds and removes members before an upgrade or a rollback changes the pods. Takes the arguments of kvstore member sync.
# shellcheck shell=bash
set -euo pipefail
[[ -n ${INSTALLED_REPLICAS:-} ]] || exit 0
if [[ ${INSTALLED_SHARDS:-1} != "$SHARD_COUNT" ]]; then
  echo "shards cannot change in an upgrade, and must stay ${INSTALLED_SHARDS:-1}. Install another release, and import the data."
  exit 1
fi
if [[ $INSTALLED_REPLICAS != "$REPLICAS" ]]; then
  exec kvstore member sync --skip-catch-up --max-time 120 "$@"
fi

# This undoes what a failed upgrade has left. It must not block an upgrade, which may be the repair of a broken cluster.
kvstore member sync --skip-catch-up --max-time 10 "$@" || echo "Continuing, because the number of nodes does not change."
