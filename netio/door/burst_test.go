//go:build !race

// With the race detector the member is so slow that it evicts some of these uploads as stalled.

package door

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/detcd/detcd/netio/door/doortest"
)

// Unread bodies must not use up the connection's window, which the admitted ones need.
func TestGateway_ABurstOverHTTP2Waits(t *testing.T) {
	_, address := openedDoor(t, doortest.NewSingle(), func(c *Config) {
		c.MemoryLimit = func() int64 { return 256 << 20 }
	})
	transport := &http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	client := http.Client{Transport: transport, Timeout: 2 * time.Minute}
	body := `{"key":"YQ=="` + strings.Repeat(" ", 150_000) + `}`
	put := func(body io.Reader) {
		r, err := client.Post("http://"+address+"/v3/kv/put", "application/json", body)
		if err != nil || r.Body.Close() != nil || r.StatusCode != http.StatusOK {
			t.Errorf("response %v, error %v", r, err)
		}
	}
	put(strings.NewReader(body))
	var all sync.WaitGroup
	for range 800 {
		all.Go(func() { put(strings.NewReader(body)) })
	}
	all.Wait()
	body = strings.Repeat(" ", 1<<20) + body
	for range 50 {
		all.Go(func() { put(io.MultiReader(strings.NewReader(body))) }) // without a length
	}
	all.Wait()
}
