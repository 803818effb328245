#!/bin/bash
# Gives detcd the user, disks and settings of this machine's etcd, which keeps running. It stops the
# detcd of an earlier attempt, and sets its data aside. See docs/migration.md.
#
# usage: prepare.sh [--without-v2]
#
# Run it as root. If it is interrupted, repeat it. cleanup.sh undoes it.
set -euo pipefail
shopt -s inherit_errexit

notes=/etc/detcd/migration

fail() {
  echo "Error: $*" >&2
  exit 1
}

property() { systemctl show --value "-p$2" "$1"; }
group_name() { getent group "$1" | cut -d: -f1 || echo "$1"; }
mount_of() { findmnt --noheadings --output=TARGET --target "$1" | tail -1; }

# dropin prints what detcd's unit takes from etcd's. As etcd's user, it needs no copies of the keys.
dropin() {
  local gid
  echo "# Written by prepare.sh, so that detcd can read etcd's keys. See docs/migration.md."
  printf '%s\n' '[Service]' "User=$user" "Group=$(group_name "${etcd_owner#*:}")"
  for gid in $etcd_groups; do echo "SupplementaryGroups=$(group_name "$gid")"; done
  systemctl show -pIPAddressAllow -pIPAddressDeny etcd | sed '/=$/d'
}

# check_access reads the keys in a copy of detcd's unit and drop-ins, which has its sandbox. Only
# the [Service] sections are copied, so that it starts and stops no other unit.
check_access() {
  local unit=/run/systemd/system/detcd-check.service file failed= why as
  rm -rf "$unit.d"
  mkdir -p "$unit.d"
  for file in $(property detcd FragmentPath) $(property detcd DropInPaths); do
    sed -nE '/^\[Service\]/,/^\[(Unit|Install)\]/p' "$file" >"$unit.d/${file##*/}"
  done
  cat "$unit.d/detcd.service" >"$unit" || fail "systemd knows no detcd.service. Install the package."
  dropin >"$unit.d/etcd-user.conf"
  printf '%s\n' '[Service]' {StateDirectory,EnvironmentFile,ExecStart{Pre,,Post},ExecStop{,Post}}= \
    Type=oneshot Restart=no WorkingDirectory=/ "StandardError=file:$notes/check.log" \
    EnvironmentFile=/etc/default/detcd.new 'ExecStart=/usr/bin/detcd migrate check' \
    >"$unit.d/zzz-check.conf"
  : >"$notes/check.log"
  systemctl daemon-reload
  as=$(property detcd-check User)
  systemctl start detcd-check 2>/dev/null || failed=yes
  [[ ! $failed ]] || systemctl reset-failed detcd-check || true
  why=$(grep . "$notes/check.log" || echo 'See journalctl -u detcd-check.')
  rm -r "$unit" "$unit.d" "$notes/check.log"
  systemctl daemon-reload
  [[ ! $failed ]] || fail "detcd's unit cannot use etcd's files as the user $as." \
    $'\n'"${why#Error: }"$'\n'"If a file cannot be read: the unit has no capabilities, even as" \
    "root, and sees neither /home, /root nor /tmp. Move the files and restart etcd, or use" \
    "systemctl edit detcd to set User=, SupplementaryGroups= or ProtectHome= yourself."
}

# report_unit names the directives of etcd's unit that detcd's does not have.
report_unit() {
  local taken='Description|Documentation|Type|User|Group|SupplementaryGroups|IPAddress(Allow|Deny)'
  taken+='|Environment(File)?|ExecStart|WorkingDirectory|PermissionsStartOnly|WantedBy|Alias'
  comm -23 <(systemctl cat etcd | sort -u) <(systemctl cat detcd | sort -u) |
    sed -nE "/^\s*($taken)\s*=/d; s/^\s*([A-Z][a-z]\w*|(CPU|IO|IP|OOM|NUMA|SE)\w+)\s*=.*/\1/p" |
    sort -u | sed "s/.*/Dropped: & of etcd's unit (to keep it, use systemctl edit detcd)./"
  dropin | sed -n 's/^IPAddress.*/Kept: &, which also applies to backups./p'
}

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
}

pid=$(property etcd MainPID)
[[ ! -e /etc/systemd/system/etcd.service.d/zz-migrated.conf && $pid != 0 ]] ||
  fail "etcd is not running, or has already been replaced, so detcd may have the only current" \
    "data. To return to etcd after a migration, see docs/migration.md#rollback."
described=$(detcd migrate describe --pid="$pid")
eval "$described"
[[ $(property etcd DynamicUser) != yes ]] && user=$(id -nu "${etcd_owner%:*}") ||
  fail "etcd has no permanent user that detcd could share. Give it one, and restart it."
wal=${etcd_wal:+"/var/lib/detcd-wal"}

install -d "$notes"
trap 'rm -f /etc/default/detcd.new' EXIT
install -D -m 600 /dev/null /etc/default/detcd.new
detcd migrate settings --pid="$pid" --data-dir=/var/lib/detcd --wal-dir="$wal" "$@" \
  >/etc/default/detcd.new
report_unit
check_access
answers=$(detcd migrate record --pid="$pid")

systemctl stop detcd
echo "$described" >"$notes/etcd.sh"
echo "$answers" >"$notes/etcd.json"
dropin | install -D -m 644 /dev/stdin /etc/systemd/system/detcd.service.d/etcd-user.conf
systemctl daemon-reload
old_wal=$(sed -n 's/^ETCD_WAL_DIR=//p' /etc/default/detcd 2>/dev/null | tail -1 | tr -d "\"'") || true
# A mount may hide this marker, which then prevents a bootstrap whenever the disk is missing.
detcdutl set-aside --data-dir=/var/lib/detcd --wal-dir="$old_wal" --min-free=0
share_disk "$etcd_data" /var/lib/detcd detcd-data
[[ ! $wal ]] || share_disk "$etcd_wal" "$wal" detcd-wal
detcdutl set-aside --data-dir=/var/lib/detcd --wal-dir="$wal" \
  --min-free="$(($(du -sm "$etcd_data/member/snap/" | cut -f1) + 128))MiB" >/dev/null
user=$(property detcd User)
chown -RH "$user:" /var/lib/detcd $wal
mv --backup=numbered /etc/default/detcd{.new,}
echo "detcd has etcd's settings, except as listed above. It runs as $user, and uses" \
  "/var/lib/detcd${wal:+ and $wal}."
