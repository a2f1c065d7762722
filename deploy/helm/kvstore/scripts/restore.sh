# Creates the first node's data directory with the kvstore command in the arguments. It runs at every start of every
# node's pod, and does nothing unless the cluster is new.
# shellcheck shell=bash
set -euo pipefail
[[ $NODE_ID == *-0 ]] || exit 0
if [[ -e $DATA_DIR ]]; then
  echo "Nothing was restored, because $DATA_DIR exists."
  exit 0
fi

# A node that has lost its volume must copy the current data from the others instead. A silent node may have that data,
# and a new cluster needs all nodes anyway.
for node in ${NODES//,/ }; do
  [[ ${node%%=*} != "$NODE_ID" ]] || continue
  # The exit code reports problems, such as a missing leader, so only the output shows whether the node has responded.
  until status=$(kvstore status --json --node "${node#*=}" 2>/dev/null || true) && [[ $status == *'"responded": true'* ]]; do
    echo "Waiting for ${node%%=*}, to see whether it belongs to a cluster."
    sleep 2
  done
  if [[ $status == *'"cluster_id": "'[!\"]* ]]; then
    echo "Nothing was restored, because the other nodes belong to a cluster."
    exit 0
  fi
done

# The pod can be killed at any time, so the directory gets its name only when it is complete.
rm -rf "$DATA_DIR.partial"
kvstore "$@" --data "$DATA_DIR.partial"
if [[ ! -d $DATA_DIR.partial/db ]]; then
  echo "These backups have shards. Uninstall the release, and install it again with shards set to their number."
  exit 1
fi
mv "$DATA_DIR.partial" "$DATA_DIR"
echo "Renamed the directory to $DATA_DIR. The cluster now starts from it by itself."
