# The initial state of a machine's shell: fakes of the commands that would reach the host.

systemctl() (
  read -r address <"$RUNBOOK_ROOT/systemd"
  exec 3<>"/dev/tcp/${address/://}"
  echo "$*" >&3
  read -r status <&3
  cat <&3
  exit "$status"
)

journalctl() {
  while [ "${1:?give -u UNIT}" != -u ]; do shift; done
  cat "$RUNBOOK_ROOT/var/log/$2.log"
}

# After a migration, detcd does not run as the user detcd, so a runbook must ask for the unit's.
chown() {
  [[ " $* " != *' detcd'[:\ ]* ]] || { echo "chown $*: use the unit's user" >&2 && false; }
}

# A machine's directory is named for its address.
scp() {
  local arg path args=()
  for arg; do
    if [[ $arg = *:* ]]; then
      path=${arg#*:}
      [[ $path = /* ]] || path=/root/$path
      arg=$RUNBOOK_ROOT/../${arg%%:*}${path#"$RUNBOOK_ROOT"}
    fi
    args+=("$arg")
  done
  cp "${args[@]}" || return
  # The paths in a generated environment file are those of the machine that receives it.
  for path in "${args[@]:0:$#-1}"; do
    if [[ $path = *.env ]]; then
      sed -i "s|=/etc/|=${arg%%/etc/*}/etc/|" "$arg/${path##*/}"
    fi
  done
}

# A test can redefine ssh around runbook_ssh, to inject a fault.
runbook_ssh() {
  while [[ $1 = -* ]]; do shift; done
  local root=${RUNBOOK_ROOT%/*}/$1
  [ -d "$root" ] || return 255
  local command=${2//"$RUNBOOK_ROOT"/$root}
  RUNBOOK_ROOT=$root bash --norc -c "$command" </dev/null
}
ssh() { runbook_ssh "$@"; }

# The tools refuse a flag beside its variable, so the harness's default gives way.
runbook_ctl() {
  if [[ $* = *--endpoints* && $ETCDCTL_ENDPOINTS = "$RUNBOOK_ENDPOINTS" ]]; then
    env -u ETCDCTL_ENDPOINTS "$@"
  else
    env "$@"
  fi
}
detcdctl() { runbook_ctl detcdctl "$@"; }
etcdctl() { runbook_ctl etcdctl "$@"; }
