#!/usr/bin/env bash
# Does with an installed Quorate what the plugin guide tells an author to do: copies each template out of it, builds
# it, runs its tests (quorate-plugin-check among them), and serves etcdctl with it. Uses nothing of the source tree.
#
# usage: templates.sh PREFIX [sqlite] [token] [storage] [auth] [authorizer] [transport] [raft]
#   STORAGE_CHECKS  the checker runs only these on the two storage templates
set -euo pipefail
prefix=$(realpath -- "$1")
shift
(($# != 0)) || set -- sqlite token storage auth authorizer transport raft
work=$(mktemp -d -p "${TMPDIR:-/var/tmp}")
server='' members=()
finish() {
  [[ -z $server ]] || kill "$server" || true
  ((${#members[@]} == 0)) || kill "${members[@]}" || true
  wait || true
  rm -rf -- "$work"
}
trap finish EXIT

die() {
  echo "FAILED: $*" >&2
  [[ ! -e log ]] || tail -n 30 log >&2
  exit 1
}

build() { # KIND
  cp -r -- "$prefix/share/doc/quorate/docs/examples/$1-plugin" "$work/"
  cd "$work/$1-plugin"
  cmake -S . -B build -DCMAKE_PREFIX_PATH="$prefix" >/dev/null
  grep -qF "QuorateSDK_DIR:PATH=$prefix/" build/CMakeCache.txt || die "CMake found another SDK"
  (umask 000 && cmake --build build) # the linker makes a file that everybody can write
  readelf -SW build/lib*.so >sections
  grep -qF .quorate.checksum sections || [[ -n ${UNSEALED:-} ]] || die "the plugin has no checksum"
  if [[ $1 =~ ^(sqlite|storage)$ && -n ${STORAGE_CHECKS:-} ]]; then
    [[ $1 == sqlite ]] || ctest --test-dir build --output-on-failure --no-tests=error --exclude-regex contracts
    "$prefix/bin/quorate-plugin-check" storage build/lib*.so --only="$STORAGE_CHECKS" | tee results
  else
    ctest --test-dir build --verbose --no-tests=error | tee results
  fi
  grep -q " passes: " results || die "the template's tests did not run quorate-plugin-check"
}

start() { # PLUGIN
  rm -f log
  "$prefix/bin/quorate" --plugins plugins.toml --listen-client-urls unix://client:0 \
    --advertise-client-urls unix://client:0 --listen-peer-urls unix://peer:0 \
    --initial-advertise-peer-urls unix://peer:0 --initial-cluster default=unix://peer:0 2>log &
  server=$!
  local deadline=$((SECONDS + 60))
  until grep -qs 'ready to serve' log; do
    if ! kill -0 "$server" || ((SECONDS > deadline)); then die "the server did not start"; fi
    sleep 0.1
  done
  grep -q "loaded plugin.*\"$1\"" log || die "the server did not load $1"
}

stop() {
  kill "$server"
  wait "$server"
  server=
}

ctl() { etcdctl --endpoints unix://client:0 --dial-timeout 30s --command-timeout 30s "$@"; }
refused() { # TEXT ARGUMENT...
  local output
  if output=$(ctl "${@:2}" 2>&1) || [[ $output != *"$1"* ]]; then die "etcdctl ${*:2}: expected $1 in: $output"; fi
}

serve_engine() { # PLUGIN
  start "$1"
  ctl put greeting hello
  stop
  # Installing must leave the checksum valid.
  cmake --install build --prefix "$work/installed"
  sed -i "s|^path = .*|path = \"$work/installed/lib/quorate/plugins/lib$1.so\"|" plugins.toml
  start "$1"
  [[ $(ctl get greeting --print-value-only) == hello ]] || die "the value is gone after a restart"
  stop
}

serve_sqlite() {
  grep -q 'does its own I/O. You must guarantee' results || die "the checker does not name the author's duties"
  serve_engine storage-sqlite
}

serve_storage() { serve_engine storage-map; }

enable_auth() {
  ctl user add root:secret
  ctl user grant-role root root
  ctl role add app
  ctl role grant-permission app readwrite --prefix /app/
  ctl auth enable
}

# The README's commands make the token.
serve_token() {
  start auth-hmac
  enable_auth
  local token
  token=$(bash -c "$(grep -E '^(claims|token)=' README.md)"$'\necho "$token"')
  put() { curl -sS -m 30 --noproxy '*' --unix-socket client:0 -H "Authorization: $1" -d "$2" localhost/v3/kv/put; }
  [[ $(put "$token" '{"key":"L2FwcC94"}') == *revision* ]] || die "alice cannot write /app/x"
  [[ $(put "$token" '{"key":"L3g="}') == *'permission denied'* ]] || die "alice can write /x"
  [[ $(put "${token/alice/bob}" '{"key":"L2FwcC94"}') == *'invalid auth token'* ]] || die "a forged token works"
  stop
}

serve_auth() {
  start auth-file
  enable_auth
  ctl --user alice:wonderland put /app/greeting hello
  [[ $(ctl --user alice:wonderland get /app/greeting --print-value-only) == hello ]] || die "alice cannot read"
  refused 'permission denied' --user alice:wonderland put /other hello
  refused 'authentication failed' --user alice:guess get /app/greeting
  stop
}

serve_authorizer() {
  start auth-freeze
  ctl put /app/prod/a 1
  ctl user add root:secret
  ctl user grant-role root root
  ctl role add release
  ctl auth enable
  local lease root=(--user root:secret)
  ctl "${root[@]}" put /app/prod0 1
  ctl "${root[@]}" get /app/prod/a
  refused 'permission denied' "${root[@]}" put /billing/a 1
  grep -q 'a write from unix:.* touches a frozen prefix' log || die "the plugin did not learn the address"
  refused 'permission denied' "${root[@]}" del --prefix /app/
  refused 'permission denied' "${root[@]}" del --from-key /a
  ctl "${root[@]}" user grant-role root release
  lease=$(ctl "${root[@]}" lease grant 600 | cut -d ' ' -f 2)
  ctl "${root[@]}" put --lease "$lease" /app/prod/a 2
  ctl "${root[@]}" user revoke-role root release
  refused 'permission denied' "${root[@]}" lease revoke "$lease"
  ctl "${root[@]}" lease keep-alive --once "$lease"
  stop
}

member() { # NUMBER
  "$prefix/bin/quorate" --plugins plugins.toml --name "m$1" --listen-client-urls "unix://client:$1" \
    --advertise-client-urls "unix://client:$1" --listen-peer-urls "unix://peer:$1" \
    --initial-advertise-peer-urls "unix://peer:$1" --found-with-majority \
    --initial-cluster m0=unix://peer:0,m1=unix://peer:1,m2=unix://peer:2 2>>log &
  members+=($!)
}

# Two members take the writes, and the third has to catch up.
serve_transport() {
  member 0
  member 1
  ctl put greeting hello
  head -c 1000000 /dev/zero | tr '\0' v | ctl put large
  member 2
  local late=(etcdctl --endpoints unix://client:2 --dial-timeout 60s --command-timeout 60s)
  [[ $("${late[@]}" get large --print-value-only | wc -c) == 1000001 ]] || die "the third member lacks the value"
  "${late[@]}" put greeting again
  [[ $(ctl get greeting --print-value-only) == again ]] || die "a write at the third member is missing"
  grep -q 'loaded plugin.*"transport-frames"' log || die "the members did not load transport-frames"
  kill "${members[@]}"
  wait "${members[@]}"
  members=()
}

run_raft_counter() {
  cp -r -- "$prefix/share/doc/quorate/docs/examples/raft-counter" "$work/"
  cd "$work/raft-counter"
  cmake -S . -B build -DCMAKE_PREFIX_PATH="$prefix" >/dev/null
  grep -qF "QuorateRaft_DIR:PATH=$prefix/" build/CMakeCache.txt || die "CMake found another library"
  cmake --build build
  ctest --test-dir build --output-on-failure --no-tests=error
}

for kind in "$@"; do
  if [[ $kind == raft ]]; then
    run_raft_counter
  else
    build "$kind"
    "serve_$kind"
  fi
  echo "the $kind template passed"
done
