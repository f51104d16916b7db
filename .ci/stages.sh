# What .ci/run and .ci/release-check share: stages that are timed, and a table of their results at the end.
# With --failed as the first argument, only the stages and test files run that did not pass in this checkout's last run.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The compiler, the linter and the bundler are Go programs. They collect garbage less often with this.
export GOGC=400

rerun=""
if [ "${1:-}" = --failed ]; then rerun=1 && shift; fi
prefix=$(mktemp -d)
memory=""
# Each stage's last result. `npm ci` deletes them.
results=node_modules/.cache/ci-results
touch "$prefix/background.log" "$prefix/stages"

finish() {
  wait
  cat "$prefix/background.log"
  echo
  cat "$prefix/stages"
  printf '%6d s  in all\n' "$SECONDS"
  if grep -q FAILED "$prefix/stages"; then
    echo "To run only what has failed, give --failed as the first argument."
    set -- 1
  fi
  rm -rf "$prefix" "$memory"
  exit "$1"
}
trap 'finish $?' EXIT

# Runs a command, and records its time and result for the table at the end.
stage() { # NAME COMMAND…
  local start=$SECONDS result=passed
  "${@:2}" || result=FAILED
  printf '%6d s  %s  %s\n' $((SECONDS - start)) "$result" "$1" >>"$prefix/stages"
  [ "$result" = passed ]
}

# A stage that nothing else needs, so the run continues after its failure, and --failed skips it once it has passed.
check() { # NAME COMMAND…
  local result=passed
  if [ -n "$rerun" ] && grep -qsx passed "$results/$1"; then return; fi
  stage "$@" || result=failed
  mkdir -p "$results" && echo "$result" >"$results/$1"
}

# Runs `npm test` with these options. With --failed, it runs only the files that have failed.
tests() { # [OPTION…]
  local name="npm test${*:+ -- $*}"
  if [ -n "$rerun" ] && grep -qsx failed "$results/$name"; then set -- "$@" --failed; fi
  check "$name" npm test -- "$@"
}

# Simulates a range of seeds.
campaign() { # A..B
  npm run sim -- --seeds "$1" --no-shrink --run-timeout 1500 --out "$prefix"
}

# Later tests keep their files in memory if there is room. On a shared disk, one test's writes delay the syncs of another beyond its
# short leases and timeouts. The tests also run programs from that folder.
keep_files_in_memory() {
  local free
  free=$(findmnt -bn -d backward -f -O nonoexec -o AVAIL /dev/shm 2>/dev/null || true)
  if [ -z "${TESTS_ON_DISK:-}" ] && [ "${free:-0}" -ge $((8 << 30)) ] &&
    node -e 'process.exit(process.availableMemory() >= 12 * 2 ** 30 ? 0 : 1)' && memory=$(mktemp -d /dev/shm/XXX); then
    export TMPDIR=$memory
  fi
  echo "temporary files are in ${TMPDIR:-/tmp}"
}
