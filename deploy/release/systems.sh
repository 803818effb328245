# Sourced by try.sh and try-migration.sh. It restarts the script in namespaces of its own, and gives
# it $work, and copies of this system that run systemd. Nothing is left behind.
if [ -z "${APART:-}" ]; then
  if [ ! -x /lib/systemd/systemd ]; then
    echo "needs systemd, for the service"
    exit 1
  fi
  group=$(mktemp -d "$(findmnt --noheadings --first-only --output TARGET --types cgroup2)/detcd-try.XXXXXX") # systemd's root cgroup
  trap 'find "$group" -depth -type d -exec rmdir {} \;' EXIT
  APART=1 sh -c 'echo 0 >"$0/cgroup.procs"; exec unshare --mount --net --pid --uts --ipc --cgroup --fork --propagation private --mount-proc "$@"' "$group" "$0" "$@"
  exit
fi
ip link set lo up
work=$(mktemp -d)
mount -t tmpfs tmpfs "$work"
trap 'umount -l "$work"; rmdir "$work"' EXIT
mkdir "$work/cgroup"
mount -t cgroup2 cgroup2 "$work/cgroup"

await() { # retries a command until it succeeds
  end=$(($(date +%s) + 120))
  while [ "$(date +%s)" -lt $end ]; do
    if "$@" 2>>"$work/log"; then return; fi
    sleep 0.2
  done
  echo "timed out after two minutes: $*"
  tail -n 20 "$work/log"
  exit 1
}

create() { # NAME: copies this system to $work/NAME
  system=$work/$1
  mkdir "$system" "$system.upper" "$system.work"
  mount -t overlay -o "lowerdir=/,upperdir=$system.upper,workdir=$system.work" overlay "$system"
  rm -rf "$system"/etc/systemd/system/*.wants # disables the host's other services
  for own in tmp dev; do mount -t tmpfs tmpfs "$system/$own"; done
  for device in null zero full random urandom tty; do cp -a /dev/$device "$system/dev/"; done
  mkdir "$system/dev/pts"
  mount -t devpts -o newinstance,ptmxmode=0666 devpts "$system/dev/pts"
  ln -s pts/ptmx "$system/dev/ptmx"
  mount -t sysfs -o ro sysfs "$system/sys"
}

boot() { # NAME: starts PID 1 of a copy, which cannot change kernel settings
  sh -c 'echo 0 >"$0/cgroup.procs"; exec "$@"' "$(mktemp -d "$work/cgroup/$1.XXXXXX")" \
    unshare --mount --pid --cgroup --fork env -i container=other PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -euc '
      cd "$0"; mount -t tmpfs tmpfs run; mount -t cgroup2 cgroup2 sys/fs/cgroup
      mount -t proc proc proc; mount -o bind,ro proc/sys proc/sys
      pivot_root . .; umount -l .; exec /lib/systemd/systemd --unit=basic.target' "$work/$1" >>"$work/log" 2>&1 &
  echo $! >"$work/$1.pid"
  await booted "$1"
}

init_of() { pgrep --parent "$(cat "$work/$1.pid")"; }
booted() { grep -qx systemd "/proc/$(init_of "$1")/comm" && inside "$1" systemctl is-active basic.target; }

inside() { # NAME COMMAND...
  init=$(init_of "$1") && shift && nsenter --target "$init" --mount --pid "$@"
}
