# Installs the third-party programs and data that tests need. A test that lacks them is skipped with a message.

# It needs root and apt-get.
install_from_debian() {
  # As "command:package".
  local wanted=(chromium:chromium certutil:libnss3-tools openssl:openssl
    etcd:etcd-server etcdctl:etcd-client h2load:nghttp2-client
    dig:bind9-dnsutils prometheus:prometheus strace:strace dnsmasq:dnsmasq-base ip:iproute2)
  local missing=() pair log=$prefix/apt.log
  for pair in "${wanted[@]}"; do
    command -v "${pair%%:*}" >/dev/null || missing+=("${pair#*:}")
  done
  if [ "${#missing[@]}" -eq 0 ]; then return; fi
  if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then
    echo "not installed (needs apt-get and root): ${missing[*]}"
  elif apt-get update -qq >"$log" 2>&1 &&
    DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "${missing[@]}" >>"$log" 2>&1; then
    echo "installed: ${missing[*]}"
  else
    echo "could not install ${missing[*]}: $(tail -n 1 "$log")"
  fi
}

# Sets the variable to a program that Debian lacks, if micromamba can get it from conda-forge.
install_from_conda() { # VARIABLE COMMAND PACKAGE
  local folder=$PWD/node_modules/.cache/programs/$2
  if [ -n "${!1:-}" ] || command -v "$2" >/dev/null || ! command -v micromamba >/dev/null; then return; fi
  if [ -x "$folder/bin/$2" ] || timeout 120 micromamba create -q -y -p "$folder" -c conda-forge "$3" >/dev/null 2>&1; then
    export "$1=$folder/bin/$2"
  else
    rm -rf "$folder"
    echo "could not install $3"
  fi
}

# The data are in Go modules, and their variables are set here. GitHub's runs must have them.
fetch_test_data() {
  if command -v go >/dev/null && node .ci/test-data.js "$prefix/data" >"$prefix/data.env"; then
    while IFS= read -r assignment; do export "${assignment?}"; done <"$prefix/data.env"
  elif [ -n "${GITHUB_ACTIONS:-}" ]; then
    echo "could not fetch the test data, which needs Go" >&2
    return 1
  fi
}
