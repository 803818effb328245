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
share_disk() {
  local disk unit=/etc/systemd/system/$3.service
  disk=$(mount_of "$1")
  mkdir -p -m 700 "$2"
  if [[ -e $unit ]] || { ! mountpoint -q "$2" && [[ $(mount_of "$2") != "$disk" ]]; }; then
    install -D "$(dirname "$0")/share-disk.sh" /etc/detcd/share-disk.sh
    install -D -m 644 /dev/stdin "$unit" <<EOF
[Unit]
Description=Mount $2 from the disk at $disk
RequiresMountsFor=$disk $(dirname "$2")
Before=detcd.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/bash /etc/detcd/share-disk.sh $disk $3 $2
[Install]
WantedBy=multi-user.target
RequiredBy=detcd.service
EOF
    systemctl enable "$3"
    bash /etc/detcd/share-disk.sh "$disk" "$3" "$2"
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
install -m 600 /dev/null /etc/default/detcd.new
{
  # The unit cannot write to etcd's log files.
  awk '!/^ *ETCD_(DATA_DIR|WAL_DIR|LOG_OUTPUTS|ENABLE_LOG_ROTATION)=/' /etc/default/etcd
  [[ ! $wal ]] || echo "ETCD_WAL_DIR=$wal"
  key_settings
  echo ETCD_INITIAL_CLUSTER_STATE=existing
} >/etc/default/detcd.new
mv --backup=numbered /etc/default/detcd{.new,}
echo "detcd has etcd's settings, logs to the journal, and uses /var/lib/detcd${wal:+ and $wal}."
