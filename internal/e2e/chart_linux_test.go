package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The widely used chart for etcd (bitnami/etcd) tells its pods this, with a password and a snapshot to begin with. The cluster begins, asks for the password, and takes in a pod that is added
// later. In the long form it also takes a pod back that has lost its volume.
func TestChart_PodsMakeACluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash", "unshare", "mount")
	dir := t.TempDir()
	old := startCluster(t, 1).members[0]
	runs(t, etcdctlBinary, "--endpoints="+old.client, "put", "from", "the snapshot")
	old.saveTo(etcdctlBinary, filepath.Join(dir, "old.db"))
	if err := os.WriteFile(filepath.Join(dir, "password"), []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	pod := func(i, replicas int, state string) described {
		return chartPod(i, replicas, "ETCD_INITIAL_CLUSTER_STATE="+state,
			"ETCD_START_FROM_SNAPSHOT=yes", "ETCD_INIT_SNAPSHOT_FILENAME=old.db",
			"ETCD_INIT_SNAPSHOTS_DIR="+dir, "ALLOW_NONE_AUTHENTICATION=no",
			"ETCD_ROOT_PASSWORD_FILE="+filepath.Join(dir, "password"))
	}
	var members []described
	for i := range 3 {
		members = append(members, pod(i, 3, "new"))
	}
	added := pod(3, 4, "existing")
	story := `detcdctl get from | grep 'the snapshot'
until env -u ETCDCTL_USER detcdctl get from 2>&1 | grep 'user name is empty'; do sleep 1; done
voters() { detcdctl member list | grep -c 'started.*false$'; }
echo 127.0.1.4 ` + added.host + ` >> hosts
` + added.command("127.0.1.4") + `2> 3.log &
until [ "$(voters)" = 4 ]; do sleep 1; done
ETCDCTL_ENDPOINTS=http://` + added.host + `:2379 detcdctl get from | grep 'the snapshot'
`
	// Scale down and up. The removed pod must idle, then come back with the volume that it kept.
	story += `pod=$!
id=$(detcdctl member list | grep etcd-3 | cut -d, -f1)
until detcdctl member remove $id; do sleep 1; done
until grep 'scale the StatefulSet down' 3.log; do sleep 0.2; done
kill $pod
wait $pod
[ "$(detcdctl member list | wc -l)" = 3 ]
detcdctl put while away
` + added.command("127.0.1.4") + `2> 3.log &
until [ "$(voters)" = 4 ]; do kill -0 $!; sleep 1; done
ETCDCTL_ENDPOINTS=http://` + added.host + `:2379 detcdctl get while | grep away
[ -n "$(ls volume-etcd-3/data/removed-$id/member/wal)" ]
`
	if full {
		story += `kill -9 $(jobs -p | sed -n 2p)
old=$(detcdctl member list | grep etcd-1)
rm -r volume-etcd-1
` + pod(1, 4, "existing").command("127.0.1.2") + `2> 1.log &
until [ "$(voters)" = 4 ] && ! detcdctl member list | grep "$old"; do sleep 1; done
`
	}
	runDeployed(t, members, "", "export ETCDCTL_USER=root:secret", "http", story)
}

// chartPod is a pod as the chart configures it, with further variables as NAME=VALUE.
func chartPod(i, replicas int, more ...string) described {
	const domain = "etcd-headless.somewhere.svc.cluster.local"
	name := fmt.Sprintf("etcd-%d", i)
	host := name + "." + domain
	scheme := "http"
	if slices.Contains(more, "ETCD_PEER_AUTO_TLS=true") {
		scheme = "https"
	}
	variables := map[string]string{
		"BITNAMI_DEBUG": "false", "MY_POD_IP": "10.0.0.1", "MY_POD_NAME": name,
		"MY_STS_NAME": "etcd", "ETCDCTL_API": "3", "ETCD_ON_K8S": "yes",
		"ETCD_CLUSTER_DOMAIN": domain, "ETCD_DISASTER_RECOVERY": "no", "ETCD_NAME": name,
		"ETCD_DATA_DIR": "volume-" + name + "/data", "ETCD_LOG_LEVEL": "info",
		"ETCD_LISTEN_CLIENT_URLS": "http://0.0.0.0:2379",
		"ETCD_ADVERTISE_CLIENT_URLS": "http://" + host + ":2379," +
			"http://etcd.somewhere.svc.cluster.local:2379",
		"ETCD_LISTEN_PEER_URLS":            scheme + "://0.0.0.0:2380",
		"ETCD_INITIAL_ADVERTISE_PEER_URLS": scheme + "://" + host + ":2380",
	}
	if replicas > 1 {
		var cluster []string
		for i := range replicas {
			cluster = append(cluster,
				fmt.Sprintf("etcd-%d=%s://etcd-%d.%s:2380", i, scheme, i, domain))
		}
		variables["ETCD_INITIAL_CLUSTER"] = strings.Join(cluster, ",")
		variables["ETCD_INITIAL_CLUSTER_TOKEN"] = "etcd-cluster-k8s"
	}
	for _, entry := range more {
		variable, value, _ := strings.Cut(entry, "=")
		variables[variable] = value
	}
	return described{host: host, variables: variables}
}

// chartCommands are for the scripts below. `waits POD TEXT` fails if the pod starts a member.
const chartCommands = `at() { detcdctl --endpoints=127.0.1.$(($1 + 1)):2379 "${@:2}"; }
logs() { until grep -E "$2" $1.log; do sleep 0.2; done; }
stop() { kill "$@"; wait "$@"; }
waits() { logs $1 "$2|starting member"; [ ! -e volume-etcd-$1 ]; }
serve() { for i; do logs $i 'ready to serve'; done; }
one_cluster() {
	serve 0 1 2
	until [ "$(at 0 member list | grep -c ' started.*false$')" = 3 ]; do sleep 1; done
	for i in 0 1 2; do at $i get k | grep kept; done
}
`

func TestChart_NeverASecondCluster(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash", "unshare", "mount")
	start := func(replicas int, variables string, pods ...int) (commands string) {
		for _, i := range pods {
			commands += chartPod(i, replicas, strings.Fields(variables)...).start(i)
		}
		return commands
	}
	const (
		password = "ETCD_BCRYPT_COST=4 ETCD_ROOT_PASSWORD="
		autoTLS  = "ETCD_PEER_AUTO_TLS=true"
		recovery = "ETCD_DISASTER_RECOVERY=yes ETCD_SNAPSHOTS_DIR=."
		existing = recovery + " ETCD_INITIAL_CLUSTER_STATE=existing"
		write    = "serve 0; at 0 put k kept"
		save     = "one_cluster; at 0 snapshot save db-1"
		loseAll  = "stop $pid0 $pid1 $pid2; rm -r volume-etcd-?"
		compose  = recovery + " ETCD_ON_K8S=no"
		explicit = recovery + " ETCD_RECOVER_FILE=recover"
	)
	for name, steps := range map[string][]string{
		"scale-up while pod 0 restarts": {
			start(1, "", 0), write, "stop $pid0",
			start(3, "", 1, 2), "for i in 1 2; do waits $i 'etcd-0 does not answer'; done",
			start(3, "", 0),
		},
		"scale-up with another password": {
			start(1, password+"tulip", 0), "logs 0 'enabled authentication'",
			"export ETCDCTL_USER=root:tulip", write,
			start(3, password+"fern", 1, 2), "for i in 1 2; do waits $i 'current password'; done",
			"at 0 user passwd root --interactive=false <<< fern", "ETCDCTL_USER=root:fern",
			"one_cluster",
			// A member that loses its volume is repaired even with an outdated password.
			"stop $pid0; rm -r volume-etcd-0", start(3, password+"tulip", 0),
		},
		// The member records a verdict, and exits before it rejoins. A restart resumes.
		"interrupted rejoin of a removed and wiped pod": {
			start(3, "", 0, 1, 2), write, "one_cluster",
			"id=$(at 0 member list | grep etcd-2 | cut -d, -f1); stop $pid2; rm -r volume-etcd-2",
			"while at 0 member list | grep $id; do at 0 member remove $id || sleep 1; done",
			start(3, "ETCD_ON_K8S=no", 2), "wait $pid2 || true",
			"grep 'empty true' volume-etcd-2/data/member/STALE", start(3, "", 2),
		},
		"install in order": {
			start(3, "", 0), "logs 0 'starting member'", start(3, "", 1),
			"logs 0 'waiting for etcd-2'", start(3, "", 2), write,
		},
		"install with pod 0 last": {
			start(3, autoTLS, 1, 2), "waits 1 'etcd-0 does not answer'",
			start(3, autoTLS, 0), write,
		},
		"disaster recovery": {
			start(3, recovery, 0, 1, 2), write, save,
			// The survivor may have later writes than the snapshot.
			"stop $pid1 $pid2; rm -r volume-etcd-[12]",
			start(3, recovery, 1), start(3, existing, 2),
			"for i in 1 2; do waits $i 'a cluster exists'; done",
			"stop $pid0; rm -r volume-etcd-0", start(3, recovery, 0),
			"one_cluster", loseAll, start(3, existing, 0, 1, 2),
		},
		"pods with data return during a restore": {
			start(3, recovery, 0, 1, 2), "serve 0; at 0 snapshot save db-1", write, "one_cluster",
			"stop $pid0 $pid1 $pid2; rm -r volume-etcd-0",
			start(3, recovery, 0), "logs 0 'no response from etcd-1 and etcd-2'",
			start(3, recovery, 1, 2),
		},
		"interrupted restore, and a newer snapshot": {
			start(3, recovery, 0, 1, 2), "serve 0; at 0 snapshot save db-1", write,
			"one_cluster; at 0 snapshot save later", loseAll,
			start(3, recovery, 0, 1), "for i in 0 1; do logs $i 'no response from etcd-2'; done",
			"kill -9 $pid0; wait $pid0 || true; mv later db-2", start(3, recovery, 0, 2),
		},
		"restore of pods that list only themselves": {
			start(1, recovery, 0), write, "at 0 snapshot save db-1; stop $pid0; rm -r volume-etcd-0",
			start(1, recovery, 1, 2), "for i in 1 2; do waits $i 'etcd-0 does not answer'; done",
			start(1, recovery, 0),
		},
		"restore outside Kubernetes": {
			start(3, compose, 0, 1, 2), write, save, loseAll, start(3, compose, 0, 1, 2),
		},
		"the operator's recovery, and a scale-up": {
			start(2, explicit, 0, 1), "serve 0; at 0 snapshot save db-1", write,
			"stop $pid1; rm -r volume-etcd-1", start(2, explicit, 1), "waits 1 'a cluster exists'",
			"echo lost from=survivors > recover",
			"for i in 0 1; do logs $i 'is recovered'; done",
			`until [ "$(at 0 member list | grep -c ' started.*false$')" = 2 ]; do sleep 1; done`,
			start(3, explicit, 2),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pods := []described{chartPod(0, 3), chartPod(1, 3), chartPod(2, 3)}
			runAmong(t, pods, chartCommands+strings.Join(steps, "\n")+"\none_cluster\n")
		})
	}
}
