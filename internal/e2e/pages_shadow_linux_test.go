package e2e

import (
	"fmt"
	"testing"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// shadowing has, for a shell, three members of stock etcd with a key, and what the story needs.
const shadowing = `at() { # address
  echo --listen-client-urls http://$1:2379 --advertise-client-urls http://$1:2379 \
    --listen-peer-urls http://$1:2380 --initial-advertise-peer-urls http://$1:2380
}
shadow() { detcdctl --endpoints=127.0.0.4:2379 "$@"; }
alone="$(at 127.0.0.4) --initial-cluster default=http://127.0.0.4:2380"
freeze() { # a command that promotes
  : > promote.log
  "$@" --yes > promote.log &
  promote=$!
  until grep 'Stop all members' promote.log; do kill -0 $promote; sleep 0.1; done
}
for n in 1 2 3; do
  "$stock" --name e$n $(at 127.0.0.$n) 2> e$n.log \
    --initial-cluster e1=http://127.0.0.1:2380,e2=http://127.0.0.2:2380,e3=http://127.0.0.3:2380 &
  etcds="$etcds $!"
done
detcdctl put k first
`

// The commands of the reference page migrate from stock etcd to a shadow. The promoted
// one is exported, as its refusal of an abort says. A shadow of the etcd that starts on that has
// its promotion called off, and then forced.
func TestPages_Shadow(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	stock := stockServer(t)
	story{
		page: "../../docs/shadow.md", until: "Metrics",
		before: fmt.Sprintf("stock=%q\n%s", stock, shadowing),
		fill: []string{"/var/lib/", "", "etcd-1", "127.0.0.1", "etcd-2", "127.0.0.2",
			"etcd-3", "127.0.0.3", "SHADOW", "127.0.0.4", "…", "$alone"},
		around: [][2]string{
			{"--follow=", "COMMAND 2> shadow.log &\nserver=$!"},
			{"follow status", `until COMMAND | grep 'equal at revision 2'; do sleep 0.2; done
COMMAND
detcdctl put later second`},
			{"--keys-only", `COMMAND | grep later
if shadow put k refused; then exit 1; fi`},
			{"follow promote", `freeze COMMAND
detcdctl put k frozen 2>&1 | grep DataLoss
kill -9 $etcds
wait $promote
cat promote.log
shadow put k third -w json | grep '"revision":4,'`},
			{"follow abort", `COMMAND 2>&1 | grep 'detcdutl export'
kill $server; wait $server
detcdutl wal dump --data-dir shadow --type follow | grep 'the source stays stopped'
detcdutl export --data-dir shadow --to back
"$stock" --data-dir back $(at 127.0.0.1) 2> back.log &
etcds=$!
detcdctl get k | grep third
detcd --data-dir second --follow=http://127.0.0.1:2379 $alone 2> second.log &
until shadow follow status | grep 'no obstacle'; do sleep 0.2; done
freeze shadow follow promote
COMMAND
if wait $promote; then exit 1; fi
detcdctl put k fourth
shadow get k | grep fourth`},
			{"--force", `kill -9 $etcds
COMMAND --yes
shadow put k fifth -w json | grep '"revision":1000000006,'`},
		},
	}.try(t)
}
