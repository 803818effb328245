#!/bin/sh
# Tests the output of `make image packages`, as root. It runs the image's files in a chroot, and
# compose.yaml if docker is installed. It installs the .deb on a copy of this system that runs
# systemd, starts the service, and purges it. It uses its own namespaces, and leaves nothing behind.
# usage: try.sh DIST VERSION PACKAGED ARCH, where PACKAGED is the version in the packages' format
set -eu
dist=$(realpath "$1") version=$2 packaged=$3 arch=$4 deploy=$(realpath "$(dirname "$0")/..")
. "$deploy/release/systems.sh"

echo "== the image"
unpack() { # extracts an image into $work/$1
  mkdir "$work/$1.archive" "$work/$1"
  tar -C "$work/$1.archive" -xf "$dist/detcd_${version}_${1}_linux_$arch.tar"
  for layer in $(grep -o '"Layers":\[[^]]*' "$work/$1.archive/manifest.json" | grep -o '[0-9a-f]*\.tar\.gz'); do
    tar -C "$work/$1" -xzf "$work/$1.archive/$layer"
  done
}
unpack image
in_image() { chroot --userspec=65532:65532 "$work/image" "$@"; }
grep -q go.etcd.io/raft/v3 "$work/image/usr/local/share/sbom/detcd.cdx.json"
in_image /usr/local/bin/etcd --version
chroot --userspec=65532:65532 "$work/image" /usr/local/bin/etcd --data-dir /var/lib/etcd/data 2>>"$work/log" & # not in_image, so that $! is the server
await in_image /usr/local/bin/etcdctl endpoint health
in_image /usr/local/bin/etcdctl put from image
in_image /usr/local/bin/etcdctl snapshot save /tmp/backup.db
in_image /usr/local/bin/etcdutl snapshot status /tmp/backup.db -w table
kill $!
wait $! || true

echo "== the image in etcd's place"
unpack etcd-image
chroot "$work/etcd-image" etcd --data-dir=/etcd-data 2>>"$work/log" & # as kwok starts it: only root can create that directory
await chroot "$work/etcd-image" etcdctl put from root
kill $!
wait $! || true

docker() { # falls back to docker-compose
  if [ "$1" = compose ] && ! command docker compose version >/dev/null 2>&1; then
    shift
    docker-compose "$@"
  else
    command docker "$@"
  fi
}
all_healthy() { [ "$(docker ps --quiet --filter health=healthy | wc -l)" = 3 ]; }
if command -v dockerd >/dev/null && docker compose version; then
  echo "== compose.yaml"
  mount -t tmpfs tmpfs /run # hides the host's docker
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  export DOCKER_HOST="unix://$work/docker.sock"
  dockerd --host "$DOCKER_HOST" --data-root "$work/docker" --exec-root "$work/docker.run" --pidfile "$work/docker.pid" >>"$work/log" 2>&1 &
  dockerd=$!
  await docker ps
  docker load --input "$dist/detcd_${version}_image_linux_$arch.tar"
  cp -r "$deploy/compose" "$work/compose"
  cd "$work/compose"
  detcdctl() { "$dist/linux-$arch/detcdctl" "$@"; }
  export ETCDCTL_COMMAND_TIMEOUT=120s # the members may still be starting
  sed -n 's/^#   //p' compose.yaml >commands # the commands in its header
  . ./commands
  await all_healthy
  detcdctl put from compose
  docker compose down
  docker compose up -d
  await all_healthy
  detcdctl get from | grep compose
  docker compose down --volumes
  unset ETCDCTL_ENDPOINTS ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY
  cd /
  kill $dockerd
  wait $dockerd || true
else
  echo "== compose.yaml is not tried, as docker is not there"
fi

echo "== the package"
create system
boot system
in_system() { inside system "$@"; }

cp "$dist/detcd_${packaged}-1_$arch.deb" "$system/detcd.deb"
in_system dpkg --install /detcd.deb
in_system getent passwd detcd
in_system dpkg --listfiles detcd | grep -e man8/detcd -e completions/detcdctl
in_system systemctl cat detcd.service | grep -v '^# /' | diff - "$deploy/systemd/detcd.service"
if in_system systemd-analyze verify --man=no --recursive-errors=no detcd.service 2>&1 | grep detcd.service; then exit 1; fi
if in_system systemctl is-active detcd; then exit 1; fi # installing must not start it
cp "$work/image/tmp/backup.db" "$system/"
in_system detcdutl snapshot restore /backup.db --data-dir /var/lib/detcd # as root: systemd gives the files to the service's user
in_system systemctl enable detcd
if ! in_system systemctl start detcd; then # returns once the member is ready
  in_system journalctl --no-pager --unit detcd
  exit 1
fi
in_system detcdctl get from | grep image
in_system detcd-sim -seed=7 -members=3 -faults=partition -duration=5s -timeline | grep result=ok
in_system detcdctl put from package
in_system systemctl restart detcd
in_system detcdctl get from | grep package
in_system systemctl status --no-pager detcd
in_system dpkg --purge detcd
if in_system systemctl is-active detcd; then exit 1; fi
for gone in /usr/bin/detcd /etc/default/detcd /usr/lib/systemd/system/detcd.service; do
  if [ -e "$system$gone" ]; then
    echo "the package leaves $gone"
    exit 1
  fi
done
[ -n "$(ls "$system/var/lib/detcd")" ] # the data stays
echo "== all work"
