#!/bin/bash
# Removes what prepare.sh and the runbooks have added to this machine, once etcd serves again. It
# deletes none of detcd's data. See docs/migration.md#clean-up.
#
# Run it as root. If it is interrupted, repeat it.
set -euo pipefail

fail() {
  echo "Error: $*" >&2
  exit 1
}

pid=$(systemctl show --value -pMainPID etcd)
[[ ! -e /etc/systemd/system/etcd.service.d/zz-migrated.conf && $pid != 0 ]] ||
  fail "etcd is not running, or is still replaced, so detcd may have the only current data. See" \
    "docs/migration.md#rollback."
# An etcd that prepare.sh would refuse may still have been migrated by an earlier version.
described=$(detcd migrate describe --pid="$pid" 2>/dev/null) ||
  echo "Warning: etcd's settings cannot be read. Delete no directory below that etcd uses."
eval "$described"
for dir in ${etcd_data:+"$etcd_data"} ${etcd_wal:+"$etcd_wal"}; do
  for own in /var/lib/detcd{,-wal}; do
    [[ $(realpath "$dir")/ != "$(realpath -m "$own")"/* ]] ||
      fail "etcd uses $dir, which is inside one of detcd's directories. Move that first, or skip" \
        "the cleanup."
  done
done

# unshare_disk NAME DIR undoes share-disk.sh, and says where the contents of DIR stay.
unshare_disk() {
  local unit=/etc/systemd/system/$1.service dir=$2 disk hidden
  if [[ -e $unit ]]; then
    disk=$(sed -n 's/^ExecStart=.*share-disk.sh \([^ ]*\) .*/\1/p' "$unit")
    hidden=${disk%/}/$1
    ! mountpoint -q "$dir" || umount "$dir"
    ! mountpoint -q "$hidden" || umount "$hidden"
    systemctl disable --now "$1"
    rm "$unit"
    dir=$hidden
  fi
  [[ ! -d $dir ]] || echo "detcd's old files are in $dir. Delete them when you no longer need them."
}

systemctl disable --now detcd
wal=$(sed -n 's/^ETCD_WAL_DIR=//p' /etc/default/detcd 2>/dev/null | tail -1 | tr -d "\"'") || true
# After a rollback this only leaves the marker. An abandoned shadow still has its data in place.
detcdutl set-aside --data-dir=/var/lib/detcd --wal-dir="$wal" --min-free=0 >/dev/null
unshare_disk detcd-data /var/lib/detcd
unshare_disk detcd-wal /var/lib/detcd-wal
# The settings have etcd's ports. They may also have the credentials of a bucket.
if [[ -e /etc/default/detcd ]]; then
  mv --backup=numbered /etc/default/detcd{,.rolled-back}
  echo "detcd's settings are in /etc/default/detcd.rolled-back."
fi
for file in /etc/detcd/{etcd_*_file,jwt-{pub,priv}-key}; do # they may have been renewed since
  [[ ! -e $file ]] || echo "Version 0.3.0 made the copy $file. Delete it if etcd's is as new."
done
rm -rf /etc/systemd/system/detcd.service.d/etcd-user.conf \
  /etc/detcd/{migration,share-disk.sh,password}
rmdir /etc/systemd/system/{etcd,detcd}.service.d /var/lib/detcd-wal 2>/dev/null || true
systemctl daemon-reload
echo "The migration is removed."
