package recorder

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/statemachine"
)

// Path is the page of the peer port at which members ask for each other's numbers. A browser can't
// ask them itself: it may reach only one member, and must not show its token to other addresses.
const Path = "/members/numbers"

const (
	// othersPatience is how long the other members have for their answers.
	othersPatience = time.Second
	// othersPause is how long their answers are used. So clients can't flood the peer ports.
	othersPause = 2 * time.Second
	// numbersBytes bounds an answer. An hour takes some 60 KB.
	numbersBytes = 1 << 20
)

// others is what the other members said last.
type others struct {
	mu      sync.Mutex // is held while they are asked
	asked   time.Time
	answers []*inspectpb.Numbers
}

// Numbers is this member's last hour: what Path answers. /metrics shows the same to everybody.
func (r *Recorder) Numbers() *inspectpb.Numbers {
	times, series := seriesOf(r.lately(time.Hour))
	return &inspectpb.Numbers{Member: uint64(r.of.ID), UnixMs: times, Series: series}
}

// Others implements call.Recorder.
func (r *Recorder) Others() []*inspectpb.Numbers {
	r.others.mu.Lock()
	defer r.others.mu.Unlock()
	if time.Since(r.others.asked) < othersPause {
		return r.others.answers
	}
	v := r.of.Driver.View()
	members := v.Members()
	v.Release()
	ctx, cancel := context.WithTimeout(context.Background(), othersPatience)
	defer cancel()
	answers := make([]*inspectpb.Numbers, len(members))
	var asking sync.WaitGroup
	for i := range members {
		if members[i].ID != uint64(r.of.ID) {
			asking.Go(func() { answers[i] = r.ask(ctx, &members[i]) })
		}
	}
	asking.Wait()
	r.others.answers = slices.DeleteFunc(answers, func(n *inspectpb.Numbers) bool { return n == nil })
	r.others.asked = time.Now()
	return r.others.answers
}

// ask returns a member's numbers; nil: it is down, slow, or of a build that does not tell them.
func (r *Recorder) ask(ctx context.Context, m *statemachine.MemberInfo) *inspectpb.Numbers {
	question, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://member"+Path, nil)
	if err != nil {
		return nil
	}
	for _, url := range m.PeerURLs {
		answer, err := r.of.AskForPage(url, question)
		if err != nil {
			continue
		}
		body, err := io.ReadAll(io.LimitReader(answer.Body, numbersBytes))
		answer.Body.Close()
		n := &inspectpb.Numbers{}
		valid := err == nil && answer.StatusCode == http.StatusOK && proto.Unmarshal(body, n) == nil
		if valid && n.GetMember() == m.ID { // somebody else may listen there by now
			return n
		}
	}
	return nil
}
