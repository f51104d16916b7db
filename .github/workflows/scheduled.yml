name: Scheduled

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  drills:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    # The release check installs etcd, Chromium and other test tools only as root on Debian.
    container:
      image: node:26-bookworm
      # The lab attaches strace to running members.
      options: --init --cap-add SYS_PTRACE
    steps:
      - uses: actions/checkout@v5
        with:
          # The compatibility tests take past releases from the history.
          fetch-depth: 0
          persist-credentials: false
      # It fetches the third-party test data, and builds etcd's Go client.
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache-dependency-path: tests/**/go.sum
      # With it, the tests get Consul, SeaweedFS, MinIO, Traefik and Kubernetes from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # The checkout belongs to the runner's user, and the container runs as root.
      - run: git config --global --add safe.directory '*'
      - run: apt-get update && apt-get install -y --no-install-recommends qemu-user libstdc++6-arm64-cross libatomic1-arm64-cross
      - run: npm ci
      - run: npm run release-check -- drills
      - run: TESTS_ON_DISK=1 npm run release-check
        if: ${{ !cancelled() }}

  campaign:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      # The first seed derives from the current time, so each run has a new range.
      - run: npm run sim -- --minutes 120 --out failures
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failures
          path: failures

  mutants:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - run: npm run mutants

  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - run: npm ci && npm run build
      # The libraries that the packages embed, which npm audit does not see.
      - run: >-
          go run github.com/google/osv-scanner/v2/cmd/osv-scanner@v2.2.2 scan source
          --lockfile dist/embedded.cdx.json --lockfile dist-client/dist/embedded.cdx.json
      - run: npm audit --omit dev
        if: ${{ !cancelled() }}
