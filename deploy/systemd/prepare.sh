#!/bin/bash
# Gives detcd the disks and settings of this machine's etcd, which keeps running. It stops the detcd
# of an earlier attempt, and sets its data aside. See docs/migration.md.
#
# Run it as root. If it is interrupted, repeat it.
set -euo pipefail

fail() {
  echo "Error: $*" >&2
  exit 1
}

# setting UNIT NAME prints a variable of a unit. The file is not a shell script.
setting() {
  [[ ! -e /etc/default/$1 ]] || sed -n "s/^ *$2=//p" "/etc/default/$1" | tail -1 | tr -d "\"'\r"
}

mount_of() { findmnt --noheadings --output=TARGET --target "$1" | tail -1; }

# share_disk ETCD_DIR DIR NAME puts DIR on the disk of ETCD_DIR, unless it has a disk of its own.
# Unlike a subdirectory, a bind mount needs no access to etcd's directories.
share_disk() {
  local disk line
  disk=$(mount_of "$1")
  mkdir -p -m 700 "$2"
  if ! mountpoint -q "$2" && [[ $(mount_of "$2") != "$disk" ]]; then
    line="${disk%/}/$3 $2 none bind 0 0"
    mkdir -p -m 700 "${disk%/}/$3"
    grep -qsxF "$line" /etc/fstab || printf '\n%s\n' "$line" >>/etc/fstab
    systemctl daemon-reload
    mount --bind "${disk%/}/$3" "$2"
    echo "$2 is now on the disk at $disk, by a bind mount in /etc/fstab."
  fi
  chown -R detcd: "$2"
}

# copy_unreadable prints settings for copies of the TLS files that only etcd can read.
copy_unreadable() {
  local name file
  for name in ETCD_{,PEER_}{{,CLIENT_}{CERT,KEY},TRUSTED_CA}_FILE ETCD_{CLIENT,PEER}_CRL_FILE; do
    file=$(setting etcd "$name")
    if [[ $file ]] && ! runuser -u detcd -- test -r "$file"; then
      install -D -m 600 "$file" "/etc/detcd/${name,,}"
      chown detcd: "/etc/detcd/${name,,}"
      echo "$name=/etc/detcd/${name,,}"
      echo "detcd cannot read $file, and uses a copy. Rotate /etc/detcd/${name,,} from now on." >&2
    fi
  done
}

[[ ! -e /etc/systemd/system/etcd.service.d/zz-migrated.conf ]] ||
  fail "etcd has already been replaced, so detcd may have the only current data." \
    "To return to etcd, see docs/migration.md#rollback."
data=$(setting etcd ETCD_DATA_DIR)
data=${data:-/var/lib/etcd/default}
[[ -d $data/member ]] || fail "etcd has no data in $data. Set ETCD_DATA_DIR in /etc/default/etcd."
etcd_wal=$(setting etcd ETCD_WAL_DIR)
wal=${etcd_wal:+"/var/lib/detcd-wal"}

systemctl stop detcd
# A mount may hide this marker, which then prevents a bootstrap whenever the disk is missing.
detcdutl set-aside --data-dir=/var/lib/detcd --wal-dir="$(setting detcd ETCD_WAL_DIR)" --min-free=0
share_disk "$data" /var/lib/detcd detcd-data
[[ ! $wal ]] || share_disk "$etcd_wal" "$wal" detcd-wal
detcdutl set-aside --data-dir=/var/lib/detcd --wal-dir="$wal" \
  --min-free="$(($(du -sm "$data/member/snap" | cut -f1) + 128))MiB" >/dev/null
{
  grep -Ev '^ *ETCD_(DATA|WAL)_DIR=' /etc/default/etcd
  [[ ! $wal ]] || echo "ETCD_WAL_DIR=$wal"
  copy_unreadable
  echo ETCD_INITIAL_CLUSTER_STATE=existing
} >/etc/default/detcd
echo "detcd has etcd's settings, and uses /var/lib/detcd${wal:+ and $wal}."
