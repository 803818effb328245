package main

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/netio/config"
	"github.com/detcd/detcd/netio/server"
)

// unreadLog is a pipe that nobody reads any more, from the line about a change of the members on.
// The event loop writes that line.
type unreadLog struct {
	full atomic.Bool
	read chan struct{}
}

func (l *unreadLog) Write(line []byte) (int, error) {
	if l.full.Load() && strings.Contains(string(line), "switched to configuration") {
		<-l.read
	}
	return len(line), nil
}

// A member whose event loop is stuck says to save a report. It still gives one, with that turn.
func TestReport_OfAMemberThatIsStuck(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	log := &unreadLog{read: make(chan struct{})}
	c := config.Default()
	c.DataDir = filepath.Join(t.TempDir(), "data")
	c.Logger = zap.New(zapcore.NewCore(
		zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig()), zapcore.AddSync(log), zap.InfoLevel))
	c.ListenClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.ListenPeerURLs = c.ListenClientURLs
	s, err := server.Start(c)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(context.Background())
	defer close(log.read)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	select {
	case <-s.Ready():
	case <-ctx.Done():
		t.Fatal("the member does not get ready")
	}
	address := s.ClientAddr().String()
	log.full.Store(true)
	go connectAs(t, address, "").MemberAddAsLearner(ctx, []string{"http://" + refusing(t)})

	run := func(args ...string) (code int, said string) {
		a, stdout, stderr := inProcess("detcdctl")
		code = a.run(append(args, "--endpoints="+address, "--command-timeout=20s"))
		return code, stdout.String() + stderr.String()
	}
	for said := ""; !strings.Contains(said, "`detcdctl report`"); _, said = run("top", "-w", "json") {
		select {
		case <-ctx.Done():
			t.Fatalf("top does not advise a report: %s", said)
		case <-time.After(100 * time.Millisecond):
		}
	}
	path := filepath.Join(t.TempDir(), "report")
	if code, said := run("report", path); code != exitSuccess {
		t.Fatalf("exit %d: %s", code, said)
	}
	text, err := os.ReadFile(path)
	for _, want := range []string{"event loop has been blocked", "The last turn has not ended"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the report lacks %q (error %v):\n%.3000s", want, err, text)
		}
	}
}
