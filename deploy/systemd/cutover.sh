#!/bin/bash
# Promotes a shadow, and moves it to etcd's ports. See docs/migration.md#migrate-with-a-shadow.
#
# usage: cutover.sh ADDRESS...
#
# List every machine, as its peer URL names it. The script needs ssh access to each as root, and
# ETCDCTL_ variables with root's credentials. Without client TLS, set SCHEME=http.
# If it is interrupted, repeat it.
set -euo pipefail

hosts=("$@")
dropin=/etc/systemd/system/etcd.service.d/zz-migrated.conf # the last drop-in wins
stub=/usr/share/doc/detcd/deploy/systemd/etcd-stub.conf
answers=/etc/detcd/migration/etcd.json

fail() {
  echo "Error: $*" >&2
  exit 1
}

# on HOST COMMAND
on() { ssh -n -oBatchMode=yes -oConnectTimeout=5 -oServerAliveInterval=2 "${1//[][]/}" "$2"; }

# use_ports PORT... points detcdctl at these ports of all machines.
use_ports() {
  local host port urls=
  for port; do
    for host in "${hosts[@]}"; do urls+=,${SCHEME:-https}://$host:$port; done
  done
  export ETCDCTL_ENDPOINTS=${urls#,}
}

# retry COMMAND... outlasts a leader election.
retry() {
  for _ in {1..10}; do
    "$@" && return
    sleep 1
  done
  fail "$* keeps failing. Fix the cause, and repeat this script."
}

# member HOST prints that machine's line of the member list.
member() { grep -F -e "//$1:12380," -e "//$1:2380," <<<"$members"; }

# inspect sets members and status. It changes nothing.
inspect() {
  local host pid etcd_runs= resumed=yes advice=
  for host in "${hosts[@]}"; do
    pid=$(on "$host" 'test -w /etc/default/detcd && systemctl show --value -pMainPID etcd') ||
      fail "cannot edit /etc/default/detcd on $host. Check that ssh logs in there as root."
    on "$host" "test -s $stub" || fail "$host lacks $stub. Copy it there from this release."
    if [[ $pid != 0 ]]; then etcd_runs=yes; fi
    if on "$host" "test -e $dropin"; then
      advice=$'\n'"etcd cannot start. To return to it, see docs/migration.md#abort-a-cut-over."
    else
      resumed=
    fi
  done
  # Once etcd is stopped, an earlier run may have moved members to its port.
  if [[ $etcd_runs ]]; then use_ports 12379; else use_ports 12379 2379; fi
  status=$(ETCDCTL_COMMAND_TIMEOUT=10s detcdctl follow status 2>&1) ||
    fail "the shadow is not ready:"$'\n'"$status$advice"
  case $status in
  *' promoted: '*)
    [[ $resumed && ! $etcd_runs ]] || fail "detcd was promoted earlier, and etcd may have taken" \
      "writes since. To migrate again, start at step 1."
    ;;
  *' does not answer'*' following: '*) fail "start all members of the shadow:"$'\n'"$status" ;;
  *'no obstacle is known'* | *' freezing: '* | *' frozen: '* | *' silent: '* | *' confirmed: '*) ;;
  *) fail "the shadow is not ready:"$'\n'"$status$advice" ;;
  esac
  for host in "${hosts[@]}"; do
    [[ $status = *' promoted: '* ]] ||
      on "$host" "sed -n '/^# begin shadow/,\$p' /etc/default/detcd | grep -q '^# end shadow'" ||
      fail "/etc/default/detcd on $host lacks the two comments of step 2. Add them."
  done
  members=$(retry detcdctl member list --consistency=s)
  [[ $(for host in "${hosts[@]}"; do member "$host" || echo none; done | sort) = \
    "$(sort <<<"$members")" ]] || fail "list the address of each member once:"$'\n'"$members"
}

# record_access asks each etcd which clients it refuses. That may have changed since prepare.sh ran.
record_access() {
  local host
  for host in "${hosts[@]}"; do
    on "$host" "pid=\$(systemctl show --value -pMainPID etcd) && mkdir -p ${answers%/*} &&
      detcd migrate record --pid=\$pid >$answers.new && mv $answers.new $answers" ||
      fail "cannot probe etcd on $host. It must run, and detcd there must be of this release."
  done
}

# compare_access fails if a member accepts a client that its etcd refused.
compare_access() {
  local host result=0
  for host in "${hosts[@]}"; do
    if on "$host" "test ! -e $answers"; then # this script did not begin the promotion
      echo "$host: Warning: etcd's answers were not recorded, so the access was not compared."
      continue
    fi
    on "$host" "detcd migrate compare --pid=\$(systemctl show --value -pMainPID detcd) \
      --with=$answers" 2>&1 | sed "s/^/$host: /" || result=1
  done
  return $result
}

# block_etcd makes every later start of etcd run a stub.
block_etcd() {
  local host
  for host in "${hosts[@]}"; do
    on "$host" "install -D -m 644 $stub $dropin && systemctl daemon-reload"
  done
}

# kill_etcd HOST fails only if ssh does: an earlier run may have killed it.
kill_etcd() { on "$1" 'systemctl kill --signal=SIGKILL etcd || true'; }

# kill_when_frozen reads the output of a promotion. A graceful stop could take 17 seconds.
kill_when_frozen() {
  local host line
  while IFS= read -r line; do
    echo "$line"
    if [[ $line = 'Stop all members'* ]]; then
      for host in "${hosts[@]}"; do retry kill_etcd "$host" & done
      wait # the promotion reports a member that survives
    fi
  done
}

# move HOST restarts a member on etcd's ports, and waits until it serves.
move() {
  local id url
  IFS=', ' read -r id _ _ url _ <<<"$(member "$1")"
  retry detcdctl member update "$id" --peer-urls="${url%:*}:2380"
  on "$1" "sed -i -e '/^# begin shadow/,/^# end shadow/d; /^ETCD_FOLLOW/d' \
    -e 's/:12380/:2380/g' /etc/default/detcd && systemctl restart detcd"
}

[[ $# -gt 0 ]] || fail "usage: $0 ADDRESS..."
inspect
if [[ $status = *'no obstacle is known'* ]]; then # etcd is not frozen yet
  record_access
  compare_access || fail "nothing was promoted. Fix the above, and repeat this script."
fi
block_etcd
if [[ $status != *' promoted: '* ]]; then
  use_ports 12379
  detcdctl follow promote --yes | kill_when_frozen ||
    fail "the promotion did not finish, and etcd cannot restart. Repeat this script, or see" \
      "docs/migration.md#abort-a-cut-over."
fi
use_ports 12379 2379
for host in "${hosts[@]}"; do move "$host"; done
use_ports 2379
retry detcdctl endpoint health
compare_access || fail "detcd now serves on etcd's ports, but may accept clients that etcd" \
  "refused. Fix the above at once, and repeat this script. Do not start etcd."
echo "The cut-over is complete."
