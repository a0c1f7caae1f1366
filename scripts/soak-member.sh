# shellcheck shell=bash
# For soak steps that run one member at a time. `work` is a new directory, which is removed at the end.

work=$(mktemp -d -p /var/tmp)
member=
trap '[[ -z $member ]] || kill "$member"; wait; rm -rf -- "$work"' EXIT

free_port() {
  python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'
}
endpoint=127.0.0.1:$(free_port)

# start_member BUILD_DIRECTORY FLAG...: returns once it serves at `endpoint`.
start_member() {
  "$1/bin/quorate" --listen-client-urls "http://$endpoint" --advertise-client-urls "http://$endpoint" \
    --listen-peer-urls "http://127.0.0.1:$(free_port)" "${@:2}" >"$work/log" 2>&1 &
  member=$!
  until grep -qs 'ready to serve client requests' "$work/log"; do
    kill -0 "$member" 2>/dev/null || { cat "$work/log" >&2 && member='' && return 1; }
    sleep 0.1
  done
}

stop_member() {
  kill "$member"
  wait "$member"
  member=
  rm "$work/log"
}
