# The first state of a machine's shell: stand-ins for commands that would reach the host.

systemctl() (
  exec 3<>"/dev/tcp/${RUNBOOK_SYSTEMD/://}"
  echo "$*" >&3
  read -r status <&3
  cat <&3
  exit "$status"
)

journalctl() {
  while [ "${1:?give -u UNIT}" != -u ]; do shift; done
  cat "$RUNBOOK_ROOT/var/log/$2.log"
}

chown() { :; }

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
  cp "${args[@]}"
}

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
