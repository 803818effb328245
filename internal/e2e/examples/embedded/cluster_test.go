package embedded

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/embed"
	"github.com/detcd/detcd/netio/config"
)

// startMember returns once a quorum runs. peers has the IP:port of each member, by name.
func startMember(ctx context.Context, name, dir string, peers map[string]string,
	tls config.TLS, bucket string) (*embed.Member, error) {
	var cluster []string
	for name, address := range peers {
		cluster = append(cluster, name+"=https://"+address)
	}
	return embed.Start(ctx, embed.Config{Dir: dir, Adjust: func(c *config.Member) {
		c.Name = name
		c.InitialCluster = strings.Join(cluster, ",")
		c.ListenPeerURLs = []url.URL{{Scheme: "https", Host: peers[name]}}
		c.AdvertisePeerURLs = c.ListenPeerURLs
		c.PeerTLS = tls // with CertFile, KeyFile, TrustedCAFile and AllowedCNs
		c.BackupTo = bucket
	}})
}

// The environment names three free addresses, and a certificate for them.
func TestCluster(t *testing.T) {
	addresses := strings.Fields(os.Getenv("PEERS"))
	peers := map[string]string{"a": addresses[0], "b": addresses[1], "c": addresses[2]}
	tls := config.TLS{
		CertFile: os.Getenv("CERT"), KeyFile: os.Getenv("KEY"), TrustedCAFile: os.Getenv("CA"),
		AllowedCNs: []string{"member"},
	}
	dir, bucket := t.TempDir(), t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	members, errs := make([]*embed.Member, 3), make([]error, 3)
	var starts sync.WaitGroup
	for i, name := range []string{"a", "b", "c"} {
		starts.Go(func() {
			dir := filepath.Join(dir, name)
			members[i], errs[i] = startMember(ctx, name, dir, peers, tls, bucket)
			if errs[i] != nil {
				cancel()
			}
		})
	}
	starts.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	if _, err := members[0].Client().Put(ctx, "k", "v"); err != nil {
		t.Error(err)
	}
	if got, err := members[2].Client().Get(ctx, "k"); err != nil || got.Count != 1 {
		t.Errorf("another member has %v, error %v", got, err)
	}
	for !hasFiles(bucket) { // go test's timeout bounds this
		time.Sleep(10 * time.Millisecond)
	}
	for _, m := range members {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
}

func hasFiles(dir string) (found bool) {
	_ = filepath.WalkDir(dir, func(_ string, entry os.DirEntry, err error) error {
		found = found || err == nil && !entry.IsDir()
		return nil
	})
	return found
}
