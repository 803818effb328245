#!/bin/bash
# Mounts a directory of etcd's disk for detcd. prepare.sh installs a unit that runs it at each boot.
#
# usage: share-disk.sh DISK NAME DIR
#
# Unlike a subdirectory, a bind mount needs no access to etcd's directories. A second mount hides its
# source, as purging etcd's package deletes all of /var/lib/etcd. fstab cannot order the two.
set -eu
disk=$1 hidden=${1%/}/$2 dir=$3

fail() {
  echo "Error: $*" >&2
  exit 1
}

mountpoint -q "$disk" || fail "mount the disk at $disk."
if ! mountpoint -q "$dir"; then
  [ ! -e "$dir/member" ] && [ ! -e "$dir/wal" ] ||
    fail "$dir was written while its disk was not mounted. Set that data aside, and start" \
      "$2.service. If a restore had written it, repeat the restore."
  ! mountpoint -q "$hidden" || umount "$hidden"
  install -d -m 700 "$hidden" "$hidden/live"
  # On a replaced disk the directory is new, and systemd gives only /var/lib/detcd to the user.
  chown "$(systemctl show --value -pUser detcd):" "$hidden/live"
  mount --bind "$hidden/live" "$dir"
fi
if ! mountpoint -q "$hidden"; then
  mount -t tmpfs -o size=4k,mode=700 hidden "$hidden"
  touch "$hidden/DO-NOT-UNMOUNT-this-protects-the-live-data-of-detcd"
  mount -o remount,ro "$hidden"
fi
