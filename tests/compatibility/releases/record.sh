#!/usr/bin/env bash
# Records what a release stores, as a fixture for ../released-data.test.ts.
# Usage: record.sh CHECKOUT NAME [PORT]. CHECKOUT is the release with its dependencies installed; PORT and PORT + 1 must be free.
set -euo pipefail
checkout=$(realpath "$1")
output=$(dirname "$(realpath "$0")")/$2
client=http://127.0.0.1:${3:-23400}
peer=http://127.0.0.1:$((${3:-23400} + 1))
program=("$checkout/node_modules/.bin/node" "$checkout/packages/cli/bin/quorate.js")
quorate() { "${program[@]}" "$@" --endpoints "$client"; }

work=$(mktemp -d)
member=
trap '[ -z "$member" ] || kill -9 "$member"; rm -rf "$work"' EXIT
cd "$work"
mkdir -p fixture "$output"
cd fixture

# The first release has neither encryption nor the registry.
flags=()
if [ -d "$checkout/packages/registry" ]; then
  (umask 077 && echo "fixture $(printf 'a test key, which is not secret.' | base64)" >keys)
  flags=(--encryption-keys-file keys --encrypted-prefixes secret/)
fi
"${program[@]}" serve --name a --data-dir data --snapshot-count 5 "${flags[@]}" \
  --listen-client-urls "$client" --advertise-client-urls "$client" \
  --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "a=$peer" >../log 2>&1 &
member=$!
timeout 60 sh -c 'until grep -q "ready to serve client requests" ../log; do sleep 0.2; done' || { cat ../log; exit 1; }

quorate put colour red
quorate put colour green
quorate put deleted soon
quorate compaction 3
quorate del deleted
quorate put colour blue
printf '\x00\xff binary' | quorate put bytes/ключ
quorate put secret/token "open sesame"
# The TTL is ten years.
quorate put leased yes --lease "$(quorate lease grant 315360000 | cut -d ' ' -f 2)"
quorate role add reader
quorate role grant-permission reader read colour
if [ "${#flags[@]}" -gt 0 ]; then
  quorate registry register web --id web-1 --address 192.0.2.1 --port 8080 --tags blue
fi
quorate get "" --from-key -w json >state.json
quorate snapshot save snapshot.db
quorate export export.jsonl

# A crash leaves entries in the log that the database does not have yet.
kill -9 "$member"
wait "$member" || true
member=
tar --create --gzip --sparse --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 --file "$output/data.tgz" -- *
