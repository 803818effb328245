#!/bin/bash
# Runs the shadow migration and the rollback of docs/migration.md as printed, as root, on three copies
# of this system that run systemd. They share a private network namespace. etcd has its flags in the
# unit, client authentication in a drop-in, disks of its own, and a key that only its user can read.
# usage: try-migration.sh DEB ETCD_DIR, where the directory has etcd and etcdutl
set -euo pipefail
deb=$(realpath "$1") stock=$(realpath "$2") manual=$(realpath "$(dirname "$0")/../../docs/migration.md")
. "$(dirname "$0")/systems.sh"

all=(10.0.0.1 10.0.0.2 10.0.0.3) m1=10.0.0.1
pki=/etc/etcd/pki

on() { # ADDRESS SCRIPT runs in a root shell that follows the runbook conventions
  inside "$1" bash -ec "cd /root; . ./profile; $2"
}
everywhere() { for host in "${all[@]}"; do on "$host" "$1"; done; }
fails() { # TEXT COMMAND...
  local out
  if out=$("${@:2}" 2>&1) || [[ $out != *"$1"* ]]; then echo "did not fail with '$1': ${*:2}: $out" && exit 1; fi
}

commands() { # HEADING NUMBER prints the commands of a step
  sed -n "/^#* $1\$/,/^#/p" "$manual" | sed -n "/^$2\\. /,/^[0-9#]/s/^       //p" | grep .
}
step() { # HEADING NUMBER ADDRESS...
  for host in "${@:3}"; do
    on "$host" "$(commands "$1" "$2" | sed "s/\bADDRESS\b/$host/g; s/\bNAME\b/m${host##*.}/g")" || return
  done
}

issue() { # NAME [OPTION...] creates a certificate and its key in $work
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" \
    -keyout "$work/$1.key" -out "$work/$1.pem" "${@:2}" 2>>"$work/log"
}
renew() { # replaces etcd's files by new ones, as a renewal job does
  issue member -CA "$work/ca.pem" -CAkey "$work/ca.key" -addext "subjectAltName=$(IFS=, && echo "${all[*]/#/IP:}")"
  for host in "${all[@]}"; do cp "$work"/{ca.pem,member.*} "$work/$host/tmp"; done
  everywhere "install -D -o etcd -m 600 -t $pki /tmp/{ca.pem,member.*}"
}

echo "== etcd"
issue ca
issue client -CA "$work/ca.pem" -CAkey "$work/ca.key"
mkdir "$work/home"
cat >"$work/home/profile" <<EOF
export ETCDCTL_ENDPOINTS=https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379
export ETCDCTL_CACERT=/etc/detcd/ca.pem ETCDCTL_CERT=/etc/detcd/client.pem ETCDCTL_KEY=/etc/detcd/client.key
scp() { :; } # /root is shared
EOF
for host in "${all[@]}"; do
  ip address add "$host" dev lo
  create "$host"
  install -t "$system/usr/bin" "$stock"/etcd{,utl}
  install -D -t "$system/etc/detcd" "$work"/{ca.pem,client.*}
  cp "$deb" "$system/detcd.deb"
  mount --bind "$work/home" "$system/root"
  for disk in var/lib/etcd srv/wal; do mkdir -p "$system/$disk" && mount -t tmpfs tmpfs "$system/$disk"; done
  cat >"$system/etc/systemd/system/etcd.service" <<EOF
[Service]
Type=notify
User=etcd
MemoryMax=8G
ExecStart=/usr/bin/etcd --name=m${host##*.} --data-dir=/var/lib/etcd/data --wal-dir=/srv/wal/etcd \\
  $(echo --{listen,advertise}-client-urls=https://"$host":2379 --{listen,initial-advertise}-peer-urls=https://"$host":2380) \\
  $(echo --{,peer-}{cert-file=$pki/member.pem,key-file=$pki/member.key}) \\
  --initial-cluster=m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380,m3=https://10.0.0.3:2380
[Install]
WantedBy=multi-user.target
EOF
  mkdir "$system/etc/systemd/system/etcd.service.d"
  printf '%s\n' '[Service]' Environment=ETCD_{,PEER_}{CLIENT_CERT_AUTH=true,TRUSTED_CA_FILE=$pki/ca.pem} \
    'Environment="ETCD_CORS=https://a.example:1, https://b.example:1"' >"$system/etc/systemd/system/etcd.service.d/mtls.conf"
  boot "$host"
done
everywhere 'dpkg --install /detcd.deb; id etcd || useradd --system etcd; install -d -o etcd -m 700 /var/lib/etcd /srv/wal'
renew
everywhere 'systemctl start --no-block etcd'
await on $m1 'detcdctl put from etcd'
on $m1 "detcdctl user add root:secret; detcdctl user grant-role root root; detcdctl auth enable"
echo 'export ETCDCTL_USER=root:secret wal=/var/lib/detcd-wal' >>"$work/home/profile"

echo "== a key outside detcd's sandbox"
home=/etc/systemd/system/etcd.service.d/zhome.conf
on $m1 "install -D -o etcd $pki/ca.pem /home/etcd/ca.pem; printf '[Service]\nEnvironment=ETCD_TRUSTED_CA_FILE=/home/etcd/ca.pem\n' >$home
  systemctl daemon-reload; systemctl restart etcd"
fails "open /home/etcd/ca.pem" step "Migrate with a shadow" 1 $m1
on $m1 "test ! -e /etc/systemd/system/detcd.service.d; mkdir /etc/systemd/system/detcd.service.d
  printf '[Service]\nUser=daemon\n' >/etc/systemd/system/detcd.service.d/override.conf"
fails "as the user daemon" step "Migrate with a shadow" 1 $m1
on $m1 "rm -r $home /etc/systemd/system/detcd.service.d; systemctl daemon-reload; systemctl restart etcd"

echo "== the migration"
step "Migrate with a shadow" 1 "${all[@]}"
step "Migrate with a shadow" 2 "${all[@]}"
ready() { step "Migrate with a shadow" 3 $m1 | grep 'no obstacle'; }
await ready
( # A copy cannot enter its siblings, so the cut-over runs outside, on m1's files.
  ssh() { inside "${*: -2:1}" bash -c "${*: -1}" </dev/null; }
  export -f ssh inside init_of
  export work PATH=$work/$m1/usr/bin:$PATH
  eval "$(sed "s|/etc/detcd|$work|g" "$work/home/profile")"
  eval "$(commands "Migrate with a shadow" 4 | sed "s|/usr/share|$work/$m1&|")"
)
anonymous='unset ETCDCTL_CERT ETCDCTL_KEY; detcdctl put from nobody'
fails "deadline exceeded" on $m1 "$anonymous"
on $m1 'detcdctl get from | grep etcd; detcdctl put from detcd
  grep -z "^ETCD_CORS=https://a.example:1, https://b.example:1$" /proc/$(systemctl show --value -pMainPID detcd)/environ'

echo "== a renewal, a purge of etcd's data, and a reboot"
renew
everywhere 'rm -rf /var/lib/etcd /srv/wal/* 2>/dev/null || true'
for host in "${all[@]}"; do
  kill -9 "$(init_of "$host")"
  wait "$(cat "$work/$host.pid")" || true
  boot "$host"
done
everywhere 'systemctl start --no-block detcd etcd'
await on $m1 'detcdctl endpoint health'
on $m1 'detcdctl get from | grep detcd'
fails "deadline exceeded" on $m1 "$anonymous"

echo "== the rollback"
echo '. /etc/detcd/migration/etcd.sh 2>/dev/null || true' >>"$work/home/profile"
step "Roll back by snapshot" 2 $m1
for n in 3 4 6; do step "Roll back by snapshot" $n "${all[@]}"; done
await on $m1 'detcdctl endpoint health'
step "Clean up" 1 "${all[@]}"
on $m1 'detcdctl get from | grep detcd'
everywhere '[ "$(systemctl show --value -pUser detcd)" = detcd ]; systemctl is-active etcd
  ls /var/lib/etcd/detcd-data/live/set-aside-1/member; rm -r /var/lib/etcd/detcd-data /srv/wal/detcd-wal /var/lib/detcd'
echo "== all work"
