package main

import (
	"bytes"
	"io"
	"os/exec"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/internal/e2e/processtest"
	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/bucket"
	"github.com/detcd/detcd/node/backup/archive"
)

func TestHistoryFrom_FailsAfterAHashMismatch(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	url := "file://" + t.TempDir()
	from := "--from=" + url
	u, c := startUndoing(t, processtest.ThisBuild.Binary(t, "detcd"), "--backup-to="+url)
	for range 2 { // the first may be in the full backup
		u.do(clientv3.OpPut("k", "v"))
		u.awaitUpload(from)
	}
	c.kill()
	u.prints("PUT k", "history", "k", from)

	u.falsifyLastHash(url)
	for _, command := range []string{"history", "blame"} {
		code, out, said := u.try(command, "k", from)
		if code != exitError || out == "" || !strings.Contains(said, "may be wrong") {
			t.Errorf("%s: exit %d, %s%s", command, code, out, said)
		}
	}
	verify := exec.Command(processtest.ThisBuild.Binary(t, "detcdutl"), "backup", "verify", url)
	if out, err := verify.CombinedOutput(); err == nil || !bytes.Contains(out, []byte("state hash")) {
		t.Errorf("the advised command: %v, %s", err, out)
	}
}

// falsifyLastHash rewrites a bucket's last log segment with another state hash.
func (u undoing) falsifyLastHash(url string) {
	b, err := bucket.Open(url, bucket.Options{})
	u.must(err)
	defer b.Close()
	series, err := archive.List(b)
	u.must(err)
	last := series[0].Logs[len(series[0].Logs)-1]
	in, err := b.Get(last.Name())
	u.must(err)
	var content bytes.Buffer
	w := archive.NewLogWriter(&content, last)
	hash, err := archive.ReadLog(in, last, w.Add)
	u.must(err)
	u.must(in.Close())
	u.must(w.End(hash + 1))
	u.must(b.Remove(last.Name()))
	_, err = b.Put(last.Name(), func(out io.Writer) error {
		_, err := content.WriteTo(out)
		return err
	})
	u.must(err)
}
