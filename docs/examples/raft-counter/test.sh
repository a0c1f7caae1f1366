#!/usr/bin/env bash
# Three processes keep their value through a leader kill, a restart of all, and a change of members.
# usage: test.sh COUNTER
set -euo pipefail
counter=$(realpath "$1") work=$(mktemp -d) pids=() ports=()
trap 'kill "${pids[@]}" 2>/dev/null || true; wait; rm -rf "$work"' EXIT
while ((${#ports[@]} < 5)); do # below the ephemeral range, and unused
  port=$((10000 + RANDOM % 20000))
  [[ " ${ports[*]} " == *" $port "* ]] || grep -q ":$(printf %04X $port) " /proc/net/udp || ports+=("$port")
done

start() { "$counter" serve "$1" "${ports[$1]}" "$work/$1" "${@:2}" & pids[$1]=$!; }
crash() { kill -9 "${pids[$1]}"; wait "${pids[$1]}" 2>/dev/null || true; }
call() { "$counter" call "${ports[$1]}" "${@:2}"; }
expect() { # PATTERN NODE REQUEST...: repeats a request that changes nothing until the response matches
  local deadline=$((SECONDS + 60)) response
  until response=$(call "${@:2}" 2>&1) && [[ $response =~ $1 ]]; do
    ((SECONDS < deadline)) || { echo "FAILED: ${*:2}: expected $1, got $response" && exit 1; }
    sleep 0.1
  done
}

for id in 1 2 3; do start $id "1=${ports[1]}" "2=${ports[2]}" "3=${ports[3]}"; done
for id in 1 2 3; do expect '^0$' $id get; done
for _ in {1..30}; do call 1 add 2 >/dev/null; done
expect '^leader ([1-3]) snapshot [2-9][0-9] ' 1 status
leader=${BASH_REMATCH[1]} other=$((BASH_REMATCH[1] % 3 + 1))

crash "$leader"
expect "^leader [^0$leader]" $other status
expect '^60$' $other get
for _ in {1..50}; do call $other add 1 >/dev/null; done
start "$leader" # it is so far behind that it needs a snapshot
expect '^110$' "$leader" get

for id in 1 2 3; do crash $id; done
printf 'torn' >>"$work/1/log"
for id in 1 2 3; do start $id; done
for id in 1 2 3; do expect '^110$' $id get; done

start 4
call 1 join 4 "${ports[4]}"
expect '^110$' 4 get
call 4 remove 1
crash 1
expect '^leader [234] .* state 110 2=[0-9]+ 3=[0-9]+ 4=[0-9]+$' 4 status
crash 2
expect '^leader [34]' 4 status
call 4 add 5 # 3 and 4 are a majority only of the new members
expect '^115$' 3 get
echo passed
