#!/usr/bin/env bash
# SeaweedFS 4.18: ListObjectsV2 walks the directory tree instead of listing in byte order, and start-after follows that walk. It
# omits keys that sort after the given key, and reports no error. A client that sorts the listing, remembers its last key and
# later resumes from it never sees them.
#
# Observed with the keys a-b, a.b, a/b and a0, which are in byte order:
#   all: a/b a-b a.b a0
#   after a.b: a0
# In byte order, the second line would be "a/b a0".
#
# Workaround: list everything below the prefix with continuation tokens, and filter in the client.
#
# Needs curl and micromamba, which fetches SeaweedFS from conda-forge. Exits with 0 while the behaviour is unchanged.
set -eu
folder=$(mktemp -d)
server=''
trap '[[ -z $server ]] || kill -KILL $server; wait 2>/dev/null; rm -rf "$folder"' EXIT
micromamba create -y -q -p "$folder/env" -c conda-forge seaweedfs=4.18 >/dev/null
mkdir "$folder/data"
env -C "$folder/data" -i "$folder/env/bin/weed" server -s3 -s3.iam=false -dir=. -ip=127.0.0.1 -master.telemetry=false \
  -master.volumeSizeLimitMB=16 -volume.minFreeSpace=0 -master.port=25930 -master.port.grpc=25931 -volume.port=25932 \
  -volume.port.grpc=25933 -filer.port=25934 -filer.port.grpc=25935 -s3.port=25936 -s3.port.grpc=25937 -s3.port.iceberg=0 \
  >"$folder/log" 2>&1 &
server=$!

bucket=http://127.0.0.1:25936/bucket
request() { curl --silent --fail --noproxy '*' --max-time 30 "$@"; }
list() { request "$bucket?list-type=2$1" | grep -o '<Key>[^<]*' | cut -c6- | xargs; }

request --retry 60 --retry-delay 1 --retry-connrefused -X PUT "$bucket"
for key in a-b a.b a/b a0; do
  request -X PUT -H 'Content-Type: application/octet-stream' --data x "$bucket/$key"
done

all=$(list '')
after=$(list '&start-after=a.b')
printf 'all: %s\nafter a.b: %s\n' "$all" "$after"
[[ $all == 'a/b a-b a.b a0' && $after == a0 ]]
