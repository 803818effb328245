#!/bin/bash
# Runs a command on a real single-node Kubernetes, in private namespaces that have no route to the
# outside. All processes end with the command, and no setting of the host changes.
#
#   node.sh TOOLS BIN IMAGE COMMAND...
#
# TOOLS has the packages that `make chart-test` unpacks. BIN has static detcd, detcdctl and
# detcdutl, which become the image named IMAGE. It needs root, nft, openssl, jq, curl and iproute2.
set -euo pipefail
NODE=192.0.2.1 PODS=192.0.2.0/24 SERVICES=198.51.100.0/24 API_SERVICE=198.51.100.1
V1_CONTROLLERS="cpu cpuacct cpuset memory devices freezer blkio pids systemd"

await() {
  for _ in $(seq 480); do
    "$@" >>"$WORK/await.log" 2>&1 && return 0 # in a trap, a bare return has the exit status
    sleep 0.5
  done
  echo "timed out: $*" >&2
  return 1
}

# start runs a daemon. Its exit ends the node.
start() {
  local log=$WORK/${1##*/}.log
  { "$@" >"$log" 2>&1 || { echo "$1 exited:"; tail -n 5 "$log"; kill 1; }; } &
}

# create_cgroups lists the node's cgroups in $WORK/cgroups. With v1 they are below the caller's, so
# that its limits still apply. With v2 a cgroup that has processes cannot pass controllers on.
create_cgroups() {
  if [ "$CGROUPS" = cgroup2fs ]; then
    mkdir /sys/fs/cgroup/detcd-node-$$
    echo /sys/fs/cgroup/detcd-node-$$ >>"$WORK/cgroups"
    return
  fi
  for c in $V1_CONTROLLERS unified; do
    [ -d /sys/fs/cgroup/$c ] || continue
    key=${c/systemd/name=systemd}
    parent=/sys/fs/cgroup/$c$(awk -F: -v k="${key/unified/}" '$2 == k {print $3}' /proc/self/cgroup)
    mkdir "$parent/detcd-node-$$"
    echo "$parent/detcd-node-$$" >>"$WORK/cgroups"
    [ $c != cpuset ] || for f in cpuset.{cpus,mems}; do
      cat "$parent/$f" >"$parent/detcd-node-$$/$f"
    done
  done
}

mount_cgroups() {
  if [ "$CGROUPS" = cgroup2fs ]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    mkdir /sys/fs/cgroup/init
    echo 1 >/sys/fs/cgroup/init/cgroup.procs
    for c in $(</sys/fs/cgroup/cgroup.controllers); do
      echo "+$c" >/sys/fs/cgroup/cgroup.subtree_control
    done
    return
  fi
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for c in $V1_CONTROLLERS; do
    mkdir /sys/fs/cgroup/$c
    mount -t cgroup -o "${c/systemd/none,name=systemd}" cgroup /sys/fs/cgroup/$c
  done
}

isolate() {
  mount --make-rshared / # for the kubelet; all peers are in this namespace
  mkdir lib log sysctl
  printf 'nameserver %s\nsearch cluster.local\noptions ndots:5\n' $NODE >resolv.conf
  mount --bind lib /var/lib
  mount --bind log /var/log
  resolver=$(realpath -m /etc/resolv.conf) # it may be in /run
  mount -t tmpfs tmpfs /run
  [[ $resolver != /run/* ]] || install -D /dev/null "$resolver"
  mount --bind resolv.conf "$resolver"
  mount -t sysfs -o ro sysfs /sys
  mount_cgroups
  # Only this namespace's network settings are writable. The kubelet reads the values it wants.
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  for s in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=sysctl/$(basename "${s%=*}")
    echo "${s#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${s%=*}"
  done
  hostname node
  ip link set lo up
  ip link add cni0 address 02:00:00:00:00:01 type bridge
  ip address add $NODE/24 dev cni0
  ip link set cni0 up
  ip route add $SERVICES dev cni0
  sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
}

configure() {
  openssl req -x509 -days 2 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=api \
    -addext subjectAltName=IP:$NODE,IP:$API_SERVICE -keyout api.key -out api.crt 2>/dev/null
  openssl genrsa -out accounts.key 2048
  token=$(openssl rand -hex 16)
  echo "$token,admin,1,system:masters" >tokens.csv
  install -m 600 /dev/stdin kubeconfig <<E
apiVersion: v1
kind: Config
current-context: c
contexts: [{name: c, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "https://$NODE:6443", certificate-authority: api.crt}}]
users: [{name: u, user: {token: "$token"}}]
E
  mkdir cni
  cat >cni/pods.conflist <<E
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0",
 "isDefaultGateway": true, "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "$PODS"}}]}
E
  cat >containerd.toml <<E
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "local/pause:1"
  restrict_oom_score_adj = true # negative scores need CAP_SYS_RESOURCE
  disable_apparmor = true
  cni = {bin_dir = "$TOOLS/deb/usr/lib/cni", conf_dir = "$WORK/cni"}
E
  cat >kubelet.yaml <<E
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
address: 127.0.0.1
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
protectKernelDefaults: true # fail rather than write
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
makeIPTablesUtilChains: false
clusterDNS: [$NODE]
clusterDomain: cluster.local
resolvConf: ""
syncFrequency: 10s # of mounted ConfigMaps and Secrets; the default is a minute
volumePluginDir: $WORK/flex
imageGCHighThresholdPercent: 100 # no image can be pulled again
evictionHard: {nodefs.available: 100Mi, imagefs.available: 100Mi}
E
  printf '.:53 {\n bind %s\n kubernetes cluster.local {\n  kubeconfig %s c\n }\n}\n' \
    $NODE "$KUBECONFIG" >Corefile
}

# import_image NAME CONFIG FILE... imports an image that has these files in /usr/local/bin.
import_image() {
  local dir
  dir=$(mktemp -d -p "$WORK")
  install -D -t "$dir/usr/local/bin" "${@:3}"
  tar -C "$dir" -cf "$dir/layer.tar" usr
  jq -n --argjson c "$2" --arg d "sha256:$(sha256sum <"$dir/layer.tar" | cut -c-64)" \
    --arg a "$(dpkg --print-architecture)" \
    '{architecture: $a, os: "linux", config: $c, rootfs: {type: "layers", diff_ids: [$d]}}' \
    >"$dir/config.json"
  jq -n --arg n "$1" '[{Config: "config.json", RepoTags: [$n], Layers: ["layer.tar"]}]' \
    >"$dir/manifest.json"
  tar -C "$dir" -c manifest.json config.json layer.tar | ctr images import - >/dev/null
  rm -r "$dir"
}

# create_volumes offers directories as volumes. A released one is not used again.
create_volumes() {
  for i in $(seq 40); do
    mkdir -p "volumes/v$i"
    cat <<E
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: v$i}
spec:
  capacity: {storage: 20Gi}
  accessModes: [ReadWriteOnce]
  local: {path: $WORK/volumes/v$i}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [
    {key: kubernetes.io/hostname, operator: Exists}]}]}}
E
  done | kubectl create --validate=false -f - >/dev/null
}

start_kubernetes() {
  start "$BIN/detcd" --data-dir=store
  start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --authorization-mode=RBAC \
    --bind-address=$NODE --advertise-address=$NODE --service-cluster-ip-range=$SERVICES \
    --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv \
    --service-account-issuer=https://$NODE:6443 --service-account-key-file=accounts.key \
    --service-account-signing-key-file=accounts.key --kubelet-preferred-address-types=Hostname
  start containerd --config containerd.toml
  await ctr version
  import_image local/pause:1 '{"Cmd": ["/usr/local/bin/busybox", "sleep", "86400"]}' \
    "$(find "$TOOLS/deb" -type f -path '*/bin/busybox')"
  import_image "$IMAGE" '{"Env": ["PATH=/usr/local/bin"]}' "$BIN"/detcd{,ctl,utl}
  await curl -fs --cacert api.crt -H "Authorization: Bearer $token" https://$NODE:6443/readyz
  local config=--kubeconfig=$KUBECONFIG
  start kube-controller-manager "$config" --leader-elect=false --secure-port=0 \
    --root-ca-file=api.crt --service-account-private-key-file=accounts.key \
    --flex-volume-plugin-dir=flex
  start kube-scheduler "$config" --leader-elect=false --secure-port=0
  start kubelet "$config" --config=kubelet.yaml --node-ip=$NODE --hostname-override=localhost
  start kube-proxy "$config" --proxy-mode=nftables --cluster-cidr=$PODS --oom-score-adj=0 \
    --hostname-override=localhost --conntrack-max-per-core=0 \
    --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
  start coredns -conf Corefile
  create_volumes
  await kubectl wait --for=condition=Ready node/localhost
}

if [ $$ = 1 ] && [ "$1" = --inside ]; then # the end of process 1 ends all others, and their mounts
  trap 'exit 1' TERM
  cd "$WORK"
  isolate
  configure
  start_kubernetes
  cd "$OLDPWD"
  "${@:2}" &
  wait $!
  exit
fi

[ $# -ge 4 ] || { sed -n 2,8p "$0" >&2; exit 2; }
TOOLS=$(realpath "$1") BIN=$(realpath "$2") IMAGE=$3 CGROUPS=$(stat -fc %T /sys/fs/cgroup)
WORK=$(mktemp -d /tmp/detcd-node.XXXX) # short, as sockets are in it
touch "$WORK/cgroups"
clean_up() {
  [ -z "${node:-}" ] || kill -KILL "$node" 2>/dev/null || true
  while read -r g; do await find "$g" -depth -type d -delete; done <"$WORK/cgroups"
  rm -rf --one-file-system "$WORK"
}
trap clean_up EXIT
create_cgroups
(
  while read -r g; do echo 0 >"$g/cgroup.procs"; done <"$WORK/cgroups"
  exec env -i PATH="$TOOLS/conda/bin:$TOOLS/deb/usr/bin:$TOOLS/deb/usr/sbin:$PATH" HOME="$WORK" \
    WORK="$WORK" TOOLS="$TOOLS" BIN="$BIN" IMAGE="$IMAGE" CGROUPS="$CGROUPS" DETCD_NODE=$NODE \
    KUBECONFIG="$WORK/kubeconfig" CONTAINERD_NAMESPACE=k8s.io \
    unshare --mount --net --pid --uts --ipc --cgroup --fork --kill-child --propagation private \
    --mount-proc "$0" --inside "${@:4}"
) &
node=$!
status=0
wait $node || status=$?
node=
exit $status
