#!/usr/bin/env bash
# What a store of many keys takes, and how long it needs to serve again: detcd and stock etcd, one after the other. This is a check of `make bench` by other means.
# The clients are etcd's own (its tools benchmark and etcdctl), memory is what Linux says in /proc/PID/status, and nothing of bench's Go code has a part in it.
#
# The script ends with 1 where detcd misses what is asked of it. It uses two ports of the loopback interface and a directory of its own, and leaves nothing behind.
#
#   KEYS=1000000   so many keys of 36 bytes with values of 256 are put, and then as many puts overwrite them at random. KEYS=100000 is a look: what is asked is asked of
#                  a million, and what a server takes by itself weighs more beside fewer
#   DETCD=, ETCD=  binaries to measure; without them detcd is built from this tree, and etcd from etcd.mod
#   SERVERS=       "detcd" or "etcd": measure that one alone, and judge nothing
#   PORT=42379     for clients; the one after it is for members
set -euo pipefail
cd "$(dirname "$0")"

keys=${KEYS:-1000000} port=${PORT:-42379} servers=${SERVERS:-detcd etcd}
rest=10 # seconds before memory is read
work=$(mktemp -d "${TMPDIR:-/tmp}/detcd-memory.XXXXXX")
server= # the process that runs

end() {
  if [ -n "$server" ]; then
    kill -9 "$server" 2>/dev/null || true
    wait "$server" 2>/dev/null || true
    server=
  fi
}
trap 'end; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

fail() { echo "memory.sh: $*" >&2; exit 2; }

# Tools of the very version that etcd has.
go build -modfile=etcd.mod -o "$work/" go.etcd.io/etcd/v3/tools/benchmark go.etcd.io/etcd/etcdctl/v3
declare -A binary=([detcd]=${DETCD:-} [etcd]=${ETCD:-})
if [ -z "${binary[detcd]}" ]; then
  binary[detcd]=$work/detcd
  (cd .. && go build -o "$work/detcd" ./cmd/detcd)
fi
if [ -z "${binary[etcd]}" ]; then
  binary[etcd]=$work/etcd
  go build -modfile=etcd.mod -o "$work/etcd" go.etcd.io/etcd/server/v3
fi

ctl() { "$work/etcdctl" --endpoints="127.0.0.1:$port" "$@"; }

# start starts a server on the data that it has, and waits for its first linearizable read. It leaves the milliseconds in $took. etcdctl comes once the port is open: a client that
# finds it closed waits for a second before it tries again.
start() {
  local began now
  began=$(date +%s%N)
  "${binary[$1]}" --name "$1" --data-dir "$work/$1.data" --log-level warn --quota-backend-bytes 8589934592 \
    --listen-client-urls "http://127.0.0.1:$port" --advertise-client-urls "http://127.0.0.1:$port" \
    --listen-peer-urls "http://127.0.0.1:$((port + 1))" --initial-advertise-peer-urls "http://127.0.0.1:$((port + 1))" \
    --initial-cluster "$1=http://127.0.0.1:$((port + 1))" >"$work/$1.log" 2>&1 &
  server=$!
  until (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do
    kill -0 "$server" 2>/dev/null || fail "$1 has ended: $(tail -n 3 "$work/$1.log")"
    sleep 0.005
  done
  until ctl --dial-timeout=100ms --command-timeout=60s get none >/dev/null 2>&1; do
    kill -0 "$server" 2>/dev/null || fail "$1 has ended: $(tail -n 3 "$work/$1.log")"
  done
  now=$(date +%s%N)
  took=$(((now - began) / 1000000))
}

# put makes as many puts as there are keys, with the tool's further flags. Its keys are numbers in the first bytes.
# Where it draws them at random, some are new ones: a short number leaves bytes of a longer one.
put() {
  "$work/benchmark" --endpoints="127.0.0.1:$port" --conns=100 --clients=1000 \
    put --total="$keys" --key-space-size="$keys" --key-size=36 --val-size=256 "$@" >"$work/puts.log" 2>&1 || fail "$(tail -n 3 "$work/puts.log")"
  ! grep -A 3 'Error distribution' "$work/puts.log" >&2 || fail "some puts have failed"
}

# field reads a number of an answer to a count of all keys.
field() { ctl --command-timeout=60s get '' --prefix --count-only -w fields | awk -v name="\"$1\"" '$1 == name { print $3 }'; }

# note keeps what the server holds in memory, in kB, once it had time to rest.
note() {
  sleep "$rest"
  figure[$1]=$(awk '$1 == "VmRSS:" { print $2 }' "/proc/$server/status")
}

declare -A figure
for s in $servers; do
  [ -n "${binary[$s]:-}" ] || fail "SERVERS names detcd, etcd or both, not $s"
  echo "$s: $keys keys" >&2
  start "$s"
  put --sequential-keys
  [ "$(field Count)" = "$keys" ] || fail "$s has $(field Count) keys"
  note "$s.loaded"
  put
  note "$s.overwritten"
  ctl --command-timeout=10m compact "$(field Revision)" --physical >/dev/null
  note "$s.compacted"
  end # by kill -9
  start "$s"
  [ "$(field Count)" -ge "$keys" ] || fail "$s has lost keys: $(field Count) are left"
  figure[$s.restart]=$took
  end
  rm -rf "$work/$s.data"
done

missed=0
row() { # what, name, divisor, unit, asked
  local line
  line=$(awk -v what="$1" -v detcd="${figure[detcd.$2]:-}" -v etcd="${figure[etcd.$2]:-}" -v by="$3" -v unit="$4" -v asked="$5" '
    function shown(n) { return n == "" ? "-" : sprintf("%.*f %s", by == 1000 ? 2 : 0, n / by, unit) }
    BEGIN {
      printf "%-44s %10s %10s", what, shown(detcd), shown(etcd)
      if (detcd != "" && etcd != "") printf " %7.2f %8s%s", detcd / etcd, "<= " asked, (detcd / etcd > asked + 0 ? "  missed" : "")
    }')
  echo "$line"
  case $line in *missed) missed=1 ;; esac
}
printf '%-44s %10s %10s %7s %8s\n' "" detcd etcd ratio asked
row "memory, $keys keys" loaded 1024 MB 0.7
row "memory, overwritten at random" overwritten 1024 MB 1.1
row "memory, ${rest} s after compacting" compacted 1024 MB 0.35
row "kill -9 to the first linearizable read" restart 1000 s 0.25
exit "$missed"
