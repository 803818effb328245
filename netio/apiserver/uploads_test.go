package apiserver

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/port"
)

// budgetHost is serve.Host as far as a budget needs it.
type budgetHost struct {
	serve.Host
	mu sync.Mutex
}

var began = time.Now()

func (h *budgetHost) Lock()           { h.mu.Lock() }
func (h *budgetHost) Unlock()         { h.mu.Unlock() }
func (*budgetHost) Now() port.Instant { return port.Instant(time.Since(began)) }

func (*budgetHost) After(d time.Duration, fn func()) (stop func()) {
	t := time.AfterFunc(d, fn)
	return func() { t.Stop() }
}

// largeRequest is so large that the budget of withBudget holds one at a time.
var largeRequest = framed(strings.Repeat("v", 300<<10))

func withBudget(t *testing.T, stallTimeout time.Duration) (*serve.Budget, dialer) {
	b := serve.NewBudget(serve.BudgetConfig{Host: new(budgetHost), Bytes: 1 << 20,
		StallTimeout: stallTimeout})
	config := connConfig{Budget: b, HTTP2: frontend.Windows()}
	return b, startingWithin(t, ways[0], config, func(c *frontend.Stream) { answerWith(c, nil) })
}

// upload sends the bytes [from, to) of largeRequest.
func (p *byHand) upload(id uint32, from, to int) {
	if from == 0 {
		p.request(id, false)
	}
	for frame := range slices.Chunk(largeRequest[from:to], 1<<14) {
		p.WriteData(id, false, frame)
	}
}

func (p *byHand) expect(t *testing.T, id uint32, text string) {
	t.Helper()
	if got := p.ended(id); !strings.Contains(got, text) {
		t.Errorf("stream %d: got %s, want %s", id, got, text)
	}
}

func reserved(b *serve.Budget) bool {
	used, _ := b.Usage(serve.Writes)
	return used > 0
}

// awaitWindow reads until the server lets a stream send more.
func (p *byHand) awaitWindow(t *testing.T, id uint32) {
	t.Helper()
	for {
		f, err := p.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		if _, ok := f.(*http2.WindowUpdateFrame); ok && f.Header().StreamID == id {
			return
		}
	}
}

func TestUploads_WaitWithoutBlockingTheirConnection(t *testing.T) {
	b, d := withBudget(t, time.Hour)
	p := d.byHand(t)
	p.upload(1, 0, 100)
	p.awaitWindow(t, 1)
	p.upload(3, 0, 64<<10)
	p.upload(5, 0, 100)
	p.request(7, false)
	p.WriteData(7, true, framed("small"))
	p.expect(t, 7, "grpc-status=0")
	if w := b.Waiting(); len(w) != 1 || w[0].Requests != 2 {
		t.Fatalf("waiting: %+v", w)
	}
	p.WriteRSTStream(5, http2.ErrCodeCancel)
	p.upload(1, 100, len(largeRequest))
	p.awaitWindow(t, 3)
	p.upload(3, 64<<10, len(largeRequest))
	p.expect(t, 3, "grpc-status=0")
	eventually(t, func() bool { return !reserved(b) })
}

func TestUploads_AreRefusedOnlyWhenTheirWindowsFillThePool(t *testing.T) {
	b, d := withBudget(t, time.Hour)
	p := d.byHand(t)
	for i := range uint32(12) {
		p.upload(2*i+1, 0, 100)
	}
	p.expect(t, 23, "there is no connection available")
	if n := b.Refused.Load(); n != 1 {
		t.Errorf("%d uploads are refused", n)
	}
	p.Conn.Close()
	eventually(t, func() bool { return !reserved(b) })
}

func TestUploads_ThatStallAreRefusedWhenOthersWait(t *testing.T) {
	b, d := withBudget(t, 200*time.Millisecond)
	stalled, other := d.byHand(t), d.byHand(t)
	stalled.upload(1, 0, 100)
	eventually(t, func() bool { return reserved(b) })
	other.upload(1, 0, 100)
	other.awaitWindow(t, 1)
	other.upload(1, 100, len(largeRequest))
	other.expect(t, 1, "grpc-status=0")
	stalled.expect(t, 1, "there is no connection available")
}

// As in etcd, a unary call needs no half-close, and whatever follows its message is ignored.
func TestUnary_BeginsWithItsFirstMessage(t *testing.T) {
	_, d := listens(t, ways[0], connConfig{}, &script{ask: repeat})
	p := d.byHand(t)
	message := framed("in pieces")
	for i, frames := range [][][]byte{
		{message},
		{message[:7], message[7:]},
		{append(framed("first"), message...)},
		{message, message},
		{message},
	} {
		id := uint32(2*i + 1)
		p.request(id, false)
		for _, frame := range frames {
			p.WriteData(id, false, frame)
		}
		if got := p.ended(id); !strings.Contains(got, "grpc-status=0") {
			t.Errorf("case %d: %s", i, got)
		}
		p.WriteData(id, true, nil) // a late half-close does not harm the connection
	}
}
