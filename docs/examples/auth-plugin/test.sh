#!/usr/bin/env bash
# Starts a member with the plugin on unix sockets, and logs in with curl.
#
# usage: test.sh QUORATE PLUGIN.so
set -euo pipefail
quorate=$(realpath "$1") plugin=$(realpath "$2") source=$(dirname "$(realpath "$0")")
work=$(mktemp -d)
trap 'kill "${server:-}" 2>/dev/null && wait; rm -rf "$work"' EXIT
cd "$work"
install -D -m 644 "$plugin" "build/${plugin##*/}"
install -m 644 "$source/plugins.toml" "$source/users.txt" .
echo 'root = "Domain Admins"' >>plugins.toml
# alice's hash is that of "wonderland", which a password and this pepper can make together.
echo land >pepper.txt
sed -i 's/^# pepper-file/pepper-file/' plugins.toml

"$quorate" --plugins plugins.toml --listen-client-urls unix://client:0 --advertise-client-urls unix://client:0 \
  --listen-peer-urls unix://peer:0 --initial-advertise-peer-urls unix://peer:0 \
  --initial-cluster default=unix://peer:0 2>log &
server=$!
until grep -qs 'ready to serve' log; do
  if ! kill -0 "$server" || ((SECONDS > 60)); then cat log && exit 1; fi
  sleep 0.1
done

call() { curl -sS -m 30 --noproxy '*' --unix-socket client:0 -H "Authorization: ${3:-}" -d "$2" "localhost/v3/$1"; }
login() { call auth/authenticate "{\"name\":\"$1\",\"password\":\"$2\"}"; }
put() { call kv/put "{\"key\":\"$(printf %s "$1" | base64)\"}" "$2"; }
expect() { # TEXT COMMAND...: the response must contain the text
  local response
  response=$("${@:2}")
  [[ $response == *"$1"* ]] || { echo "FAILED: ${*:2}: expected $1 in $response" && exit 1; }
}

# The role app may use the keys from /app/ up to /app0.
expect header call auth/user/add '{"name":"root","password":"secret"}'
expect header call auth/user/grant '{"user":"root","role":"root"}'
expect header call auth/role/add '{"name":"app"}'
expect header call auth/role/grant \
  '{"name":"app","perm":{"permType":"READWRITE","key":"L2FwcC8=","range_end":"L2FwcDA="}}'
expect header call auth/enable '{}'

alice=$(login alice wonder | sed 's/.*"token":"\([^"]*\)".*/\1/')
for token in "$alice" example-token-do-not-use; do
  expect revision put /app/key "$token"
  expect 'permission denied' put /other "$token"
done
expect 'authentication failed' login alice guess
expect 'authentication failed' login deploy example-token-do-not-use
expect 'invalid auth token' put /app/key guess

# SIGHUP reads the secret again.
reload() {
  echo "$1" >pepper.txt
  kill -HUP "$server"
  until [[ $(grep -c 'reloaded.*auth-file' log) == "$2" ]]; do
    if ((SECONDS > 120)); then cat log && exit 1; fi
    sleep 0.1
  done
}
reload derland 1
expect '"token"' login alice won
reload land 2

# As a Windows editor saves it: a byte order mark, CRLF, and no final newline.
printf '\xef\xbb\xbf%s' "$(grep -v '^#' "$source/users.txt" | sed 's/$/\r/')" >users.txt
expect '"token"' login alice wonder

# A group that is not mapped grants nothing, even if a role has its name.
sed 's/developers/root/' "$source/users.txt" >users.txt
expect 'authentication failed' login alice wonder
expect 'accounts_without_role"} 1' curl -sS -m 30 --noproxy '*' --unix-socket client:0 localhost/metrics

# A group's name may have spaces.
sed 's/developers/Domain Users/' "$source/users.txt" >users.txt
expect 'authentication failed' login alice wonder
sed 's/developers/staff, Domain Admins /' "$source/users.txt" >users.txt
expect '"token"' login alice wonder

echo 'user alice wonderland developers' >users.txt
expect 'users.txt:1: not a strong password hash' login alice wonder

: >users.txt
expect 'authentication failed' login alice wonder
echo passed
