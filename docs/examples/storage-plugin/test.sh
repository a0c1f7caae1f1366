#!/usr/bin/env bash
# Starts a member with the plugin on unix sockets, writes with curl, and reads after a kill and after a stop.
#
# usage: test.sh QUORATE PLUGIN.so
set -euo pipefail
quorate=$(realpath "$1") plugin=$(realpath "$2") source=$(dirname "$(realpath "$0")")
work=$(mktemp -d)
trap 'kill "${server:-}" 2>/dev/null && wait; rm -rf "$work"' EXIT
cd "$work"
install -D -m 644 "$plugin" "build/${plugin##*/}"
install -m 644 "$source/plugins.toml" .

start() {
  rm -f log
  "$quorate" --plugins plugins.toml --listen-client-urls unix://client:0 --advertise-client-urls unix://client:0 \
    --listen-peer-urls unix://peer:0 --initial-advertise-peer-urls unix://peer:0 \
    --initial-cluster default=unix://peer:0 2>log &
  server=$!
  local deadline=$((SECONDS + 60))
  until grep -qs 'ready to serve' log; do
    if ! kill -0 "$server" || ((SECONDS > deadline)); then cat log && exit 1; fi
    sleep 0.1
  done
}
expect() { # TEXT METHOD REQUEST: the response must contain the text
  local response
  response=$(curl -sS -m 30 --noproxy '*' --unix-socket client:0 -d "$3" "localhost/v3/$2")
  [[ $response == *"$1"* ]] || { echo "FAILED: $2 $3: expected $1 in $response" && exit 1; }
}

start
for signal in KILL TERM; do
  text=$(printf %s "$signal" | base64)
  expect revision kv/put "{\"key\":\"$text\",\"value\":\"$text\"}"
  expect '{}' maintenance/defragment '{}'
  kill -s "$signal" "$server"
  wait "$server" || [[ $signal == KILL ]]
  start
  expect "\"value\":\"$text\"" kv/range "{\"key\":\"$text\"}"
done
expect '"count":"2"' kv/range '{"key":"AA==","range_end":"AA=="}'
echo passed
