package e2e

import (
	"fmt"
	"testing"
)

const threeControlPlanes = "On three control planes of kubeadm"

// controlPlanes grows a cluster of stock etcd with TLS as kubeadm does: --initial-cluster names a
// node and those that joined before it. The files of node N are in the directory cpN.
const controlPlanes = `mkdir pki cp1 cp2 cp3
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=etcd -keyout pki/ca.key -out pki/ca.crt \
  -addext subjectAltName=IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3 2> openssl.log
cp pki/ca.crt pki/healthcheck-client.crt
cp pki/ca.key pki/healthcheck-client.key
ctl() {
  ETCDCTL_CACERT=pki/ca.crt ETCDCTL_CERT=pki/ca.crt ETCDCTL_KEY=pki/ca.key \
    ETCDCTL_ENDPOINTS=https://127.0.0.$n:2379 detcdctl "$@"
}
pod() { # program
  local at=https://127.0.0.$n state=new cluster=cp1=https://127.0.0.1:2380
  for i in $(seq 2 $n); do cluster+=,cp$i=https://127.0.0.$i:2380; state=existing; done
  "$1" --name cp$n --data-dir cp$n/etcd --initial-cluster $cluster --initial-cluster-state $state \
    --{listen,advertise}-client-urls=$at:2379 --{listen,initial-advertise}-peer-urls=$at:2380 \
    --{,peer-}{cert,trusted-ca}-file=pki/ca.crt --{,peer-}key-file=pki/ca.key \
    --{,peer-}client-cert-auth --strict-reconfig-check=false 2>> cp$n.log &
  pods+=" $!"
}
for n in 1 2 3; do
  pod "$stock"
  until ctl put before/$n etcd; do sleep 0.2; done
  [ $n = 3 ] || ctl member add cp$((n+1)) --peer-urls https://127.0.0.$((n+1)):2380
done
`

// The steps for three control planes give one cluster with all data. The import from the steps for
// a single control plane, which would give three clusters, is refused on each node.
func TestPages_ThreeControlPlanes(t *testing.T) {
	ownFiles(t)
	story{
		page: "../../docs/migration.md", from: threeControlPlanes, until: "Upgrades with kubeadm",
		before: fmt.Sprintf("stock=%q\n%s", stockServer(t), controlPlanes),
		fill: []string{"/etc/kubernetes/pki/etcd", "pki", "/var/lib/", "cp$n/", "NAME", "cp$n",
			"ADDRESS", "127.0.0.$n", "10.0.0.", "127.0.0."},
		around: [][2]string{
			{"snapshot restore", `kill -9 $pods; wait
for n in 1 2 3; do
  if detcdutl import --from cp$n/etcd --data-dir cp$n/detcd 2> refusal; then exit 1; fi
  grep -e '--initial-cluster is required' refusal
  test ! -e cp$n/detcd
  COMMAND
  pod detcd
done`},
			{"member list", `for n in 1 2 3; do
  until ctl put after/$n detcd; do sleep 0.2; done
done
for n in 1 2 3; do
  test "$(ctl get '' --prefix --print-value-only | xargs)" = 'detcd detcd detcd etcd etcd etcd'
done
test "$(COMMAND | grep -c ', started, cp')" = 3`},
			{"endpoint hashkv", `COMMAND | cut -d , -f 2 | uniq -c | grep '^ *3 '`},
		},
	}.try(t, "openssl")
}
