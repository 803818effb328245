package recoveries

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/recovery"
	"github.com/detcd/detcd/sim/world"
)

// The network is orderly, as other runs test the members' own messages. Like the real one, it
// connects only members of one cluster.

// links is a process's network state.
type links struct {
	formats port.Formats
	peers   []port.Peer
	// greeted has the last handshake from each process. It is never iterated.
	greeted map[*process]port.Formats
}

var errSilent = errors.New("nobody answers")

// find returns the first reachable process that matches, or nil.
func (p *process) find(match func(*process) bool) *process {
	for _, m := range p.machines {
		if o := m.process; o != nil && o != p && !m.isolated && !p.isolated && match(o) {
			return o
		}
	}
	return nil
}

func (p *process) peer(id port.MemberID) *process {
	return p.find(func(o *process) bool {
		return o.member != nil && o.identity.Cluster == p.identity.Cluster && o.identity.Self == id
	})
}

// deliver calls fn in a turn of p, after any new handshake.
func (p *process) deliver(from *process, fn func()) {
	formats := from.formats
	p.host.Do(time.Millisecond, world.Handshake, func() {
		if last, seen := p.greeted[from]; !seen || last != formats {
			if p.greeted == nil {
				p.greeted = map[*process]port.Formats{}
			}
			p.greeted[from] = formats
			p.member.PeerConnected(from.identity.Self, formats)
		}
		fn()
	})
}

// Send implements port.Network, as do the following methods.
func (p *process) Send(to port.MemberID, _ port.Class, payload []byte) {
	if o := p.peer(to); o != nil {
		o.deliver(p, func() { o.member.Receive(p.identity.Self, payload) })
	}
}

func (p *process) SendEncoded(to port.MemberID, c port.Class, n int, encode func([]byte) []byte) {
	p.Send(to, c, encode(make([]byte, 0, n)))
}

func (p *process) SetPeers(peers []port.Peer) { p.peers = slices.Clone(peers) }

func (p *process) SetFormats(f port.Formats) { p.formats = f }

func (p *process) ConnectedFor(id port.MemberID) time.Duration {
	if p.peer(id) == nil {
		return 0
	}
	return time.Hour
}

// request runs ask at the process with this URL. Both ways take time, in which anything may happen.
func (p *process) request(url string, ask func(*process) error) (err error) {
	delay := func() time.Duration {
		if p.crashes && p.rng.Permille(50) {
			return p.rng.Duration(0, 2*time.Second)
		}
		return time.Millisecond
	}
	p.sleep(delay())
	err = errSilent
	if o := p.find(func(o *process) bool { return o.url() == url }); o != nil {
		err = ask(o)
	}
	p.sleep(delay())
	return err
}

func (p *process) fetchReport(url string) (report *recovery.Report, err error) {
	err = p.request(url, func(o *process) (err error) {
		switch {
		case o.report != nil:
			report = new(*o.report)
		case o.member == nil:
			err = errSilent
		default:
			report = &recovery.Report{Cluster: o.identity.Cluster}
			report.Done, err = boot.DoneRecoveries(o.host.Tree(), o.flags.DataDir)
		}
		return err
	})
	return report, err
}

// dialer returns the cluster of a running member that lists this one's address, or 0.
func (p *process) dialer() (cluster uint64) {
	p.find(func(o *process) bool {
		if slices.ContainsFunc(o.peers, func(peer port.Peer) bool {
			return !peer.Removed && slices.Contains(peer.URLs, p.url())
		}) {
			cluster = o.identity.Cluster
		}
		return cluster != 0
	})
	return cluster
}

// Prepare implements boot.Others, as do the following methods.
func (p *process) Prepare() error { return nil }

func (p *process) FetchMemberList(url string) (cluster uint64, members []*pb.Member, err error) {
	err = p.request(url, func(o *process) error {
		if o.member == nil {
			return errSilent
		}
		v := o.member.AcquireView()
		defer v.Release()
		cluster, members = o.identity.Cluster, v.PBMembers()
		if !slices.ContainsFunc(members, func(m *pb.Member) bool {
			return m.GetID() == uint64(o.identity.Self)
		}) {
			return errSilent
		}
		return nil
	})
	return cluster, members, err
}

func (p *process) RequestReplacement(
	url string, cluster uint64, old port.MemberID, r boot.ReplacementRequest,
) (string, error) {
	result := errSilent
	err := p.request(url, func(o *process) error {
		if o.member == nil || o.identity.Cluster != cluster {
			return errSilent
		}
		o.host.Do(0, world.Request, func() {
			call.Replace(o.member, r.Replacement(old), func(err error) { result = err })
		})
		return nil
	})
	for i := 0; err == nil && result == errSilent && i < 20; i++ {
		p.sleep(100 * time.Millisecond)
	}
	if result == nil || result == errSilent {
		return "", result
	}
	return result.Error(), nil
}

func (p *process) Wait(d time.Duration) error {
	if p.slow && p.crashes {
		d *= 8
	}
	p.sleep(d)
	return nil
}

func (p *process) Now() port.Instant { return port.Instant(p.world.Now()) + 1 }
