package e2e

import (
	"fmt"
	"testing"

	"filippo.io/age"
)

// shipping has what the page about backups says in words.
const shipping = `up() { until detcdctl endpoint health; do sleep 0.2; done; }
down() { kill $server; wait $server; }
shipped() { # folder, revision
  until detcdutl backup list file://$PWD/$1 | grep "to  *revision $2 "; do sleep 0.2; done
}
has() { serve 127.0.0.1 --data-dir $1; test $(detcdctl get k --print-value-only) = $2; }
`

// The commands of the page about backups do what it says. Directories play the buckets.
func TestPages_Backups(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	story{
		page:   "../../docs/backup-restore.md",
		before: serving + shipping + fmt.Sprintf("echo %s > key.txt", key),
		fill: []string{
			"HOST:2379", "127.0.0.1:2379", "FILE", "backup.db", "DIR", "$data",
			"s3://bucket/", "file://$PWD/", "age1…", key.Recipient().String(), "…", "",
			"2026-12-31T23:59:59Z", "$between", "--history ID --to-entry N", "$same",
		},
		around: [][2]string{
			{"--backup-to", `( exec COMMAND
) 2> first.log &
server=$!
up
shipped prod 1
detcdctl put k old; sleep 0.01
between=$(date -u +%FT%T.%NZ); sleep 0.01
detcdctl put k v
shipped prod 3
down`},
			{"--data-dir new.etcd", "COMMAND\nhas new.etcd v\ndown"},
			{"--name m1", "data=m1\nCOMMAND > told\ngrep 'up to revision 2 ' told"},
			{"--name m2", "data=m2 same=$(sed -n 's/.*same state with: //p' told)\n" +
				"COMMAND | grep -F \"$(grep 'It has history' told)\""},
			{"--backup-recipient", "COMMAND --data-dir new.etcd 2> second.log &\nserver=$!\n" +
				"up\nshipped secret 3\ndown\nls secret/*/base/*.age"},
			{"--data-dir secret.etcd", "COMMAND\nhas secret.etcd v"},
			{"restore FILE --data-dir", "data=one\nCOMMAND"},
			{"restore FILE --name m1", "data=two\nCOMMAND"},
			{"detcd --name m1", "down\nCOMMAND 2> restored.log &\n" +
				"until grep 'starting member' restored.log; do sleep 0.2; done"},
		},
	}.try(t)
}
