#!/usr/bin/env bash
# Records what a release stores, as a fixture for ../released-data.test.ts.
# Usage: record.sh BUILD NAME [PORT]. BUILD is the folder that `node tests/support/previous-release.ts COMMIT` prints.
# PORT and PORT + 1 must be free.
set -euo pipefail
build=$(realpath "$1")
output=$(dirname "$(realpath "$0")")/$2
client=http://127.0.0.1:${3:-23400}
peer=http://127.0.0.1:$((${3:-23400} + 1))
program=(node "$build/packages/cli/bin/quorate.js")
quorate() { "${program[@]}" "$@" --endpoints "$client"; }

work=$(mktemp -d)
member=
trap '[ -z "$member" ] || kill -9 "$member"; rm -rf "$work"' EXIT
cd "$work"
mkdir -p fixture "$output"
cd fixture

(umask 077 && echo "fixture $(printf 'a test key, which is not secret.' | base64)" >keys)
"${program[@]}" serve --name a --data-dir data --snapshot-count 5 \
  --encryption-keys-file keys --encrypted-prefixes secret/ \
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
quorate registry register web --id web-1 --address 192.0.2.1 --port 8080 --tags blue
# Three schedules are created and two remain, so the counting key differs from their number.
node --input-type=module --eval '
  const { connect } = await import(process.argv[1]);
  await using client = await connect({ endpoints: [process.argv[2]] });
  for (const name of ["first", "removed", "third"])
    await client.schedules.set(name, new Date("2099-01-01T00:00Z"), { handler: "remind", argument: name });
  await client.schedules.get("removed").remove();
' "$build/dist/index.js" "$client"
quorate get "" --from-key -w json >state.json
quorate snapshot save snapshot.db
quorate export export.jsonl

# A crash leaves entries in the log that the database does not have yet.
kill -9 "$member"
wait "$member" || true
member=
tar --create --gzip --sparse --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 --file "$output/data.tgz" -- *
