package world

import (
	"fmt"
	"testing"
	"time"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/port/porttest"
)

// listener is a member that notes what comes to it.
type listener struct{ heard []porttest.Message }

func (l *listener) Receive(from port.MemberID, payload []byte) {
	l.heard = append(l.heard, porttest.Message{From: from, Payload: payload})
}

// ReportedRemoved implements Process.
func (l *listener) ReportedRemoved(port.MemberID) {}

func (l *listener) PeerConnected(from port.MemberID, f port.Formats) {
	l.heard = append(l.heard, porttest.Message{From: from, Formats: &f})
}

func (l *listener) Gone(port.MemberID) {}

func (l *listener) EndTurn() {}

// The simulated network keeps the contract that the transport keeps.
func TestNet_Contract(t *testing.T) {
	t.Run("by ids", func(t *testing.T) { holdToContract(t, false) })
	t.Run("by addresses", func(t *testing.T) { holdToContract(t, true) })
}

func holdToContract(t *testing.T, addresses bool) {
	porttest.TestNetwork(t, func(_ *testing.T, n int) porttest.Endpoints {
		w := New(1, nil)
		var ways *Routes
		if addresses {
			ways = w.Net().UseRoutes(7)
		}
		url := func(id port.MemberID) string { return fmt.Sprintf("http://member%d", id) }
		var all []*listener
		s := porttest.Endpoints{
			URLs:    func(id port.MemberID) []string { return []string{url(id)} },
			Arrived: func(id port.MemberID) []porttest.Message { return all[id-1].heard },
			SetBitFlips: func(on bool) {
				permille := 0
				if on {
					permille = 500
				}
				for _, a := range w.Hosts() {
					for _, b := range w.Hosts() {
						w.Net().SetNoise(a, b, permille)
					}
				}
			},
			Advance: func() {
				for until := w.Now() + time.Millisecond; w.Step(until); {
				}
			},
		}
		for i := range n {
			h := w.AddHost(port.MemberID(i+1), 0)
			if addresses {
				ways.Resolve(url(h.ID()), h)
				h.Advertise([]string{url(h.ID())})
			}
			h.Begin()
			l := &listener{}
			h.Attach(l)
			all = append(all, l)
			s.Networks = append(s.Networks, h.Network())
		}
		w.Net().SetConditions(fair)
		return s
	})
}
