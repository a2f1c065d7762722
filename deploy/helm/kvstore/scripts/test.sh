# Checks that all nodes are healthy, writes a key through the first address, and reads it through the others.
# The key expires after a minute. Its hash tag puts it on the first shard, if there are several.
# shellcheck shell=bash
set -euo pipefail

# redis HOST:PORT COMMAND: prints the replies to a login and an inline command.
redis() {
  local requests
  # shellcheck disable=SC2016 # The dollar signs belong to the protocol.
  printf -v requests '*3\r\n$4\r\nAUTH\r\n$7\r\ndefault\r\n$%d\r\n%s\r\n%s\r\nQUIT\r\n' \
    "${#CLUSTER_SECRET}" "$CLUSTER_SECRET" "$2"
  if [[ -n ${TLS_CA_CERT_FILE:-} ]]; then
    printf %s "$requests" | timeout 15 openssl s_client -quiet -verify_quiet -verify_return_error \
      -CAfile "$TLS_CA_CERT_FILE" -verify_hostname "${1%:*}" -connect "$1"
  else
    exec 3<>"/dev/tcp/${1/://}" || return
    printf %s "$requests" >&3
    timeout 15 cat <&3
  fi
}

# expect TEXT COMMAND...: repeats a command for up to 30 s, until it succeeds and prints the text.
expect() {
  local output deadline=$((SECONDS + 30))
  until output=$("${@:2}" 2>&1) && [[ $output == *"$1"* ]]; do
    if ((SECONDS > deadline)); then
      printf 'Failed: %s\n%s\n' "${*:2}" "$output"
      exit 1
    fi
    sleep 1
  done
}

value=$RANDOM-$RANDOM
expect leader kvstore status
echo "All nodes are healthy."
expect $'+OK\r\n+OK\r\n+OK' redis "$1" "SET kvstore:helm-test{demo} $value EX 60"
echo "Wrote a key through $1."
for address in "${@:2}"; do
  expect "$value" redis "$address" "GET kvstore:helm-test{demo}"
  echo "Read it through $address."
done
