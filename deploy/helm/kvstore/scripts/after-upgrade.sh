# The first shard's hook after an upgrade: also gives new shards their slots. Takes the arguments of kvstore member sync.
# shellcheck shell=bash
set -euo pipefail
kvstore member sync --max-time 86400 "$@"

# Without --wait, this runs before the new pods are up. A dry run changes nothing, and fails until all answer.
read -ra urls <<<"$SHARD_URLS"
for _ in {1..120}; do
  kvstore shard add "${urls[@]}" --dry-run >/dev/null && break
  sleep 5
done
exec kvstore shard add "${urls[@]}" --timeout 30 # This runs only once, and new pods keep the machines busy.
