package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/datadriven"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/storage/datadir"
	"github.com/detcd/detcd/node/wire"
	"github.com/detcd/detcd/sim/check"
	"github.com/detcd/detcd/sim/cluster"
	"github.com/detcd/detcd/sim/fault"
	"github.com/detcd/detcd/sim/fault/damage"
	"github.com/detcd/detcd/sim/world"
	"github.com/detcd/detcd/sim/world/prng"
)

// do carries out one command.
func (c command) do() {
	switch c.name {
	case "cluster":
		c.cluster(c)
	case "run":
		d, err := time.ParseDuration(c.word(0))
		if err != nil {
			c.t.Fatal(err)
		}
		c.r.Advance(c.r.World.Now()+d, nil)
	case "await":
		name := strings.Join(c.words[1:], "")
		c.until("all follow a leader", func() bool { return c.follows(name) })
	case "show":
		c.show()
	case "counts":
		n := &c.r.Counts
		c.say("sent to members that lagged: snapshots %d times, old entries of the log %d times; torn writes: %d", n.SnapshotsSent, n.LogsSent,
			c.r.World.Counts.TornWrites)
	case "cost":
		now := c.r.World.Counts
		c.say("messages %d, syncs %d, written %d KiB", now.Messages-c.counted.Messages, now.Syncs-c.counted.Syncs, (now.BytesWritten-c.counted.BytesWritten)>>10)
		c.script.counted = now
	case "watch", "resume", "lease", "abandon", "look", "renew", "lock", "unlock":
		c.act()
	case "put", "get", "peek", "compact", "user", "add", "promote", "remove", "move", "downgrade":
		c.until("there is an answer", c.send(c.request()))
	case "begin":
		c.name, c.words = c.word(0), c.words[1:]
		c.send(c.request())
	case "fill":
		c.fill()
	default:
		c.fault()
	}
}

// fault carries out a command that injects or heals a fault.
func (c command) fault() {
	switch c.name {
	case "partition":
		c.partition()
	case "heal":
		c.heal()
	case "pause":
		c.replica(0).Host.Pause()
	case "wake":
		c.replica(0).Resume(c.replica(0).Host.Epoch())
	case "crash":
		c.replica(0).Crash(false)
	case "power":
		c.power()
	case "start":
		x := c.replica(0)
		if c.has("untold") {
			who := boot.Identity{Self: x.Peer.ID, Cluster: c.r.Setup.Node.ClusterID}
			if err := boot.WriteIdentity(x.Host.Tree(), datadir.FindNotes(x.Host.Tree(), x.Flags.DataDir), who); err != nil {
				c.t.Fatal(err)
			}
		}
		x.Start(false)
	case "lose":
		if c.script.lost = (loss{}); c.word(0) != "nothing" {
			c.script.lost = loss{c.replica(0), c.replica(1), c.word(2)}
		}
	case "gone":
		x, id := c.replica(0), c.replica(1).Peer.ID
		x.Host.Do(0, world.Fault, func() { x.Process.Gone(id) })
	case "stop":
		stopped := false
		c.r.Faults.Stop(c.replica(0), func() { stopped = true })
		c.until("the member has stopped", func() bool { return stopped })
	case "upgrade", "step-back":
		x := c.replica(0)
		c.r.Faults.ChangeBuild(x, c.name == "step-back")
		x.Start(false)
	case "files":
		c.r.Story.Say("%s has the WAL files %v", c.replica(0), segments(c.replica(0)))
	case "truncate":
		x := c.replica(0)
		x.MayBeDamaged = x.Host.Disk("wal").Truncate(segments(x)[0], 0)
	case "disk":
		c.disk()
	case "damage":
		c.damage()
	case "wipe-quorum":
		c.r.Faults.Empty(c.replica(0), false)
	case "wipe":
		if c.r.Clients.Damage.IfWiped(c.replica(0)) != damage.Recovers {
			c.t.Fatal("this wipe costs the quorum: use wipe-quorum")
		}
		c.r.Faults.Empty(c.replica(0), false)
	default:
		c.t.Fatalf("unknown command %s", c.name)
	}
}

// loss is a kind of messages that get lost on their way from one member to another.
type loss struct {
	from, to *cluster.Replica
	kind     string
}

func (s *script) loses(m cluster.Message) bool {
	if m.From.Replica != s.lost.from || m.To != s.lost.to.Peer.ID {
		return false
	}
	if s.lost.kind == "append" {
		return check.RaftOf(m.Payload, raftpb.MsgApp) != nil
	}
	return wire.MessageKind(m.Payload) == s.lost.kind
}

// partition cuts the links between groups of members.
func (c command) partition() {
	group, groups := 0, make(map[*cluster.Replica]int)
	for i, w := range c.words {
		if w == "|" {
			group++
		} else {
			groups[c.replica(i)] = group
		}
	}
	for _, a := range c.r.Replicas {
		for _, b := range c.r.Replicas {
			_, inA := groups[a]
			if _, inB := groups[b]; inA && inB && groups[a] != groups[b] {
				c.r.World.Net().Block(a.Host, b.Host)
				c.script.cut = append(c.script.cut, [2]*cluster.Replica{a, b})
			}
		}
	}
}

// power takes a member's power: now, or in the midst of its next write.
func (c command) power() {
	x := c.replica(0)
	if len(c.words) == 1 {
		x.Crash(true)
		return
	}
	x.Host.ArmCrash(0, false, func() {
		x.Cluster.Story.Say("%s loses power in the midst of a write", x.Name)
		x.Crash(true)
	})
}

func (c command) disk() {
	x := c.replica(0)
	fault.DisksOf(x).DiskFault = c.words[len(c.words)-1] != "well"
	if times := c.numberOption("slow", 0); times > 0 {
		x.Host.SetSlowness(100 * int(times))
		return
	}
	switch log := x.Host.Disk("wal"); c.word(1) {
	case "full":
		log.Fill(0)
	case "failing-sync":
		log.FailSyncs(1)
	case "well":
		well(x)
	default:
		c.t.Fatalf("a disk can't be %s", c.word(1))
	}
}

var harmNames = map[string]fault.DamageKind{"flip-last": fault.FlipLast, "flip-any": fault.FlipAny, "cut-short": fault.CutShort, "zeroed": fault.Zeroed, "garbled": fault.Garbled,
	"log-gone": fault.LogGone, "log-older": fault.LogOlder, "flip-beside": fault.FlipBeside, "beside-gone": fault.BesideGone}

// damage has a member end, and find something when it starts.
func (c command) damage() {
	x := c.replica(0)
	kind, known := harmNames[c.word(1)]
	if !known {
		c.t.Fatalf("unknown damage %s", c.word(1))
	}
	fault.DisksOf(x).PendingDamage = &fault.PendingDamage{Kind: kind, Owed: fault.LogSummary(x, x.Host.Disk("wal").Durable()), Rand: prng.New(1, "harm")}
	x.Crash(false)
}

func (c command) word(i int) string {
	c.t.Helper()
	if i >= len(c.words) {
		c.t.Fatalf("%s: something is missing", c.name)
	}
	return c.words[i]
}

func (c command) number(i int) int64 { return c.parse(c.word(i)) }

// numberOption is the value of an option, or else usual.
func (c command) numberOption(key string, usual int64) int64 {
	if text, is := c.option(key); is {
		return c.parse(text)
	}
	return usual
}

func (c command) parse(text string) (n int64) {
	if _, err := fmt.Sscan(text, &n); err != nil {
		c.t.Fatalf("%s: %q is no number", c.name, text)
	}
	return n
}

// replica is the member that the i-th word names.
func (c command) replica(i int) *cluster.Replica {
	c.t.Helper()
	at := slices.IndexFunc(c.r.Replicas, func(x *cluster.Replica) bool { return x.Name == c.word(i) })
	if at < 0 {
		c.t.Fatalf("there is no member %s", c.words[i])
	}
	return c.r.Replicas[at]
}

func (c command) has(word string) bool { return slices.Contains(c.words, word) }

// lists says whether an option has a member's name among its values.
func (c command) lists(key, name string) bool {
	return slices.ContainsFunc(c.options, func(a datadriven.CmdArg) bool {
		return a.Key == key && slices.Contains(a.Vals, name)
	})
}

func (c command) option(key string) (string, bool) {
	for _, a := range c.options {
		if a.Key == key {
			return a.Vals[0], true
		}
	}
	return "", false
}

// segments lists a member's WAL segments.
func segments(s *cluster.Replica) []string {
	names, _ := s.Host.Disk("wal").List()
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "wal-") })
}
