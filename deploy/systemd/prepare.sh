#!/bin/bash
# Gives detcd the disks and settings of this machine's etcd, which keeps running. It stops the detcd
# of an earlier attempt, and sets its data aside. See docs/migration.md.
#
# Run it as root. If it is interrupted, repeat it.
set -euo pipefail
shopt -s inherit_errexit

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
# Unlike a subdirectory, a bind mount needs no access to etcd's directories. A second mount hides its
# source, as purging etcd's package deletes all of /var/lib/etcd. fstab cannot order the two.
share_disk() {
  local disk hidden mounts
  disk=$(mount_of "$1")
  hidden=${disk%/}/$3
  mounts="mountpoint -q $2 || mount --bind $hidden/live $2"
  mounts+="; mountpoint -q $hidden || mount -t tmpfs -o size=4k,mode=0 hidden $hidden"
  mkdir -p -m 700 "$2"
  if ! mountpoint -q "$2" && [[ $(mount_of "$2") != "$disk" ]]; then
    ! mountpoint -q "$hidden" || umount "$hidden"
    install -d -m 700 "$hidden" "$hidden/live"
    install -D -m 644 /dev/stdin "/etc/systemd/system/$3.service" <<EOF
[Unit]
Description=Mount $hidden/live at $2
RequiresMountsFor=$disk $(dirname "$2")
Before=detcd.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -ec '$mounts'
[Install]
WantedBy=multi-user.target
RequiredBy=detcd.service
EOF
    systemctl enable "$3"
    sh -ec "$mounts"
    echo "$2 is now on the disk at $disk. $3.service mounts it at each boot."
  fi
  chown -R detcd: "$2"
}

# readable FILE NAME prints FILE, or the path of a copy if only etcd can read it.
readable() {
  local file=$1
  if ! runuser -u detcd -- test -r "$1"; then
    file=/etc/detcd/$2
    install -D -m 600 "$1" "$file"
    chown detcd: "$file"
    echo "detcd cannot read $1, and uses a copy. Rotate $file from now on." >&2
  fi
  echo "$file"
}

# key_settings prints the settings whose TLS files or JWT keys had to be copied.
key_settings() {
  local name file copy token
  for name in ETCD_{,PEER_}{{,CLIENT_}{CERT,KEY},TRUSTED_CA}_FILE ETCD_{CLIENT,PEER}_CRL_FILE; do
    file=$(setting etcd "$name")
    copy=${file:+$(readable "$file" "${name,,}")}
    [[ $copy = "$file" ]] || echo "$name=$copy"
  done
  token=$(setting etcd ETCD_AUTH_TOKEN)
  for name in pub-key priv-key; do
    [[ $token =~ $name=([^,]+) ]] || continue
    copy=$(readable "${BASH_REMATCH[1]}" "jwt-$name")
    token=${token/"${BASH_REMATCH[0]}"/$name=$copy}
  done
  [[ ! $token ]] || echo "ETCD_AUTH_TOKEN=$token"
}

[[ ! -e /etc/systemd/system/etcd.service.d/zz-migrated.conf &&
  $(systemctl show --value -pMainPID etcd) != 0 ]] ||
  fail "etcd is not running, or has already been replaced, so detcd may have the only current" \
    "data. To return to etcd after a migration, see docs/migration.md#rollback."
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
[[ ! -e /etc/default/detcd ]] || cp -p --backup=numbered /etc/default/detcd{,.before}
{
  # The unit cannot write to etcd's log files.
  grep -Ev '^ *ETCD_(DATA_DIR|WAL_DIR|LOG_OUTPUTS|ENABLE_LOG_ROTATION)=' /etc/default/etcd
  [[ ! $wal ]] || echo "ETCD_WAL_DIR=$wal"
  key_settings
  echo ETCD_INITIAL_CLUSTER_STATE=existing
} >/etc/default/detcd
echo "detcd has etcd's settings, logs to the journal, and uses /var/lib/detcd${wal:+ and $wal}."
