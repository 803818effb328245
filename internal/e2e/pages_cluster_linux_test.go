package e2e

import (
	"os"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// threeMembers starts m1, m2 and m3 in a shell, at 127.0.0.1 to 127.0.0.3, and waits until they serve.
const threeMembers = `cluster=m1=http://127.0.0.1:2380,m2=http://127.0.0.2:2380,m3=http://127.0.0.3:2380
export ETCDCTL_ENDPOINTS=127.0.0.1:2379,127.0.0.2:2379,127.0.0.3:2379
flags() { # number of the member
  echo --name m$1 --data-dir m$1 --initial-cluster $cluster --strict-reconfig-check=false --listen-client-urls http://127.0.0.$1:2379 --advertise-client-urls http://127.0.0.$1:2379 \
    --listen-peer-urls http://127.0.0.$1:2380 --initial-advertise-peer-urls http://127.0.0.$1:2380
}
start() { # number, more flags
  n=$1; shift
  detcd $(flags $n) "$@" 2>> m$n.log &
  server[n]=$!
}
die() { # numbers
  for n in "$@"; do kill -9 ${server[n]}; wait ${server[n]} || :; done
}
id() { # number
  detcdctl member list | grep 127.0.0.$1:2380 | cut -d , -f 1
}
for n in 1 2 3; do start $n; done
until detcdctl endpoint health; do sleep 0.2; done
until detcdctl put k v; do sleep 0.2; done
`

// A change of members that fails, as the leader changes, may have been made.
const removing = `until COMMAND || { all=$(detcdctl member list) && ! grep 127.0.0.$n:2380 <<< "$all"; }; do sleep 0.5; done`

// Those of the page about data directories do what it says. A directory of etcd's is there already.
func TestPages_Offline(t *testing.T) {
	suite.Long(t, suite.RealTime)
	story{
		page: "../../docs/offline.md", spoken: true,
		before: serving + "serve 127.0.0.1 --data-dir one\ndetcdctl put config/color blue",
		fill:   []string{"ETCDDIR", "etcd", "DIR", "$dir"},
		around: [][2]string{
			{"detcdutl verify", "hash=$(detcdctl endpoint hashkv | cut -d , -f 2 | xargs)\n" +
				"kill $server; wait $server\ndir=one\nCOMMAND"},
			{"detcdutl hashkv", `COMMAND | grep "^$hash,"`},
			{"wal dump", "COMMAND | grep config/color"},
			{"detcdutl import", "detcdutl export --data-dir one --to etcd\ndir=two\nCOMMAND\nserve 127.0.0.1 --data-dir two\ndetcdctl get config/color | grep blue"},
		},
	}.try(t)
}

// Those of the page about members that find each other do: three by the DNS records of the page, and three more in the registry that the first three serve.
func TestPages_Discovery(t *testing.T) {
	suite.Long(t, suite.RealTime)
	const each = `for i in 0 1 2; do
  at=127.0.0.$((first + i))
  eval "$(echo 'COMMAND' | sed "s/infra0/infra$i/g")" 2>> $at.log &
done
until detcdctl --endpoints 127.0.0.$first:2379,127.0.0.$((first + 1)):2379,127.0.0.$((first + 2)):2379 endpoint health; do sleep 0.2; done`
	story{
		page: "../../docs/install.md", from: "Discovery", spoken: true,
		names: []string{
			"infra0.example.com. IN A 127.0.0.1", "infra1.example.com. IN A 127.0.0.2", "infra2.example.com. IN A 127.0.0.3",
			"_etcd-client._tcp.example.com. IN SRV 0 0 2379 infra0.example.com.",
		},
		before: "echo nameserver 127.0.0.1 > resolv.conf\nmount --bind resolv.conf /etc/resolv.conf",
		fill: []string{
			"…", "--data-dir $at --listen-peer-urls http://$at:2380 --listen-client-urls http://$at:2379 --advertise-client-urls http://$at:2379",
			"REGISTRY", "127.0.0.1:2379", "TOKEN", "blue", "10.0.0.1", "$at",
		},
		around: [][2]string{{"--discovery-srv", "first=1\n" + each}, {"/size 3", "until COMMAND; do sleep 0.2; done"}, {"--discovery-endpoints", "first=11\n" + each}},
	}.try(t, "mount")
}

// Those of the page about leaders do: the cluster goes on while the disk of the member that leads finishes no write, and that member comes back with it.
func TestPages_Failover(t *testing.T) {
	suite.Long(t, suite.RealTime)
	if !full {
		t.Skip("only with DETCD_E2E=full: who writes to a disk that is frozen can't be ended")
	}
	ownFiles(t)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash", "curl", "mount", "mkfs.ext4", "fsfreeze")
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		t.Skipf("needs a file system in a file: %v", err)
	}
	story{
		page: "README.md", from: "Stalling the leader's disk", ctl: ourEtcdctl(t), outlived: true,
		before: "PATH=$PATH:/usr/sbin:/sbin; truncate -s 256M disk; mkfs.ext4 -q disk; mkdir m1; mount -o loop disk m1\n" + threeMembers,
		fill:   []string{"/mnt/", "", " ID", " $(id 1)", "ANOTHER", "127.0.0.2"},
		around: [][2]string{
			{"move-leader", "until COMMAND\ndo sleep 0.2; done"},
			// Whatever becomes of the test, the disk works again in the end: else nobody could end
			// the member. So this process may outlive it.
			{"fsfreeze --freeze", "(setsid sh -c 'echo $$ > thaw; sleep 180; fsfreeze --unfreeze m1; kill -9 -- -$0' $$ &)\nCOMMAND"},
			{"put a 1", "until env --unset ETCDCTL_ENDPOINTS COMMAND\ndo sleep 0.2; done"},
			{"fsfreeze --unfreeze", "COMMAND\nkill -- -$(cat thaw)\nuntil curl --fail --silent 127.0.0.1:2379/readyz; do sleep 0.2; done\ndetcdctl endpoint status -w table"},
		},
	}.run(t)
}

// Those of the page about looking into a cluster show what it says.
func TestPages_Inspect(t *testing.T) {
	suite.Long(t, suite.RealTime)
	story{
		page: "../../docs/inspect.md", before: threeMembers,
		around: [][2]string{
			{"top --cluster", "COMMAND | grep '^m3 '"},
			{"detcdctl du", "until COMMAND | grep ' jobs/$'; do sleep 0.2; done"},
			{"find 'jobs/*'", "until COMMAND | grep 'jobs/17 (deleted'; do sleep 0.2; done"},
			{"blame app/color", "COMMAND | grep '+ green'"},
			{"report --cluster", "COMMAND\ngrep '# Member 3 of 3' report.txt"},
			{"detcd/find", "until COMMAND | grep YXBwL2NvbG9y; do sleep 0.2; done"}, // app/color
		},
	}.try(t, "curl")
}

// Those of the page about bad data do. That a member differs is tried elsewhere.
func TestPages_Corruption(t *testing.T) {
	suite.Long(t, suite.RealTime)
	story{
		page: "../../docs/corruption.md", spoken: true, before: threeMembers,
		fill: []string{"ID", "$(id $n)", " N", " 2"},
		around: [][2]string{
			{"member remove", "n=3\n" + removing},
			{"snapshot save", "ETCDCTL_ENDPOINTS=127.0.0.1:2379 COMMAND"}, // of the member whose files are gone
			{"detcdutl recover", "cp -r m1 DIR\nCOMMAND"},                 // TestTornCopy_ checks the data
			{"endpoint hashkv", "export ETCDCTL_ENDPOINTS=127.0.0.1:2379\nuntil COMMAND; do sleep 0.2; done"},
		},
	}.try(t)
}
