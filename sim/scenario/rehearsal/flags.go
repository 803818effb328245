package rehearsal

import (
	"errors"
	"strings"

	"github.com/detcd/detcd/node/boot"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
)

// wrongFlags are mistakes that a first start can detect by itself.
var wrongFlags = []struct{ initialCluster, advertised, advice string }{
	{"", "a", "initial cluster unset"},
	{"b=http://b:2380", "a", "set --name"},
	{"a=http://a:2380,b", "a", "empty URL"},
	{"a=http://a:2380,b=http://b:port", "a", "invalid port"},
	{"a=http://a:2380,b=b:2380", "a", "URL scheme must be"},
	{"a=http://a:2380,b=http://a:2380", "a", "duplicate url"},
	{"a=unix://a:2380", "a", "missing from --initial-advertise-peer-urls"},
	{initialCluster, "a z", "missing from --initial-cluster"},
}

// bootstrap starts a new member with wrong flags, and then with the right ones.
func bootstrap(b *bench) {
	b.require(!boot.NeverBootstrapped(b.tree, dataDir, b.flags.WALDir), invariantKept,
		"a member with data counts as one that never bootstrapped")
	b.wipe()
	b.require(datadir.CheckMemberDir(b.tree, dataDir) != nil &&
		!boot.NeverBootstrapped(b.tree, dataDir, ""),
		invariantKept, "an empty directory counts as a member's")
	right := b.flags
	wrong := wrongFlags[b.rng.Intn(len(wrongFlags))]
	b.flags.InitialCluster = wrong.initialCluster
	b.flags.AdvertisePeerURLs = nil
	for _, name := range strings.Fields(wrong.advertised) {
		b.flags.AdvertisePeerURLs = append(b.flags.AdvertisePeerURLs, urlOf(name))
	}
	b.advises(b.once(b.start), wrong.advice)

	b.flags = right
	want, err := right.InitialMembers()
	b.must(err)
	b.flags.AdvertisePeerURLs = []string{urlOf("a.local")}
	b.flags.Discovered = b.rng.Permille(500)
	b.repeat(b.start)
	b.require(b.started.OfLog() == want.OfLog(), invariantRepeat,
		"the member is %+v, and its peers expect %+v", b.started, want)
	b.require(boot.NeverBootstrapped(b.tree, dataDir, b.flags.WALDir), invariantRepeat,
		"a member that has never run counts as bootstrapped")
	checkMisled(b)
}

// bootstrapOnFullDisk starts a new member whose WAL disk has no space for a whole segment, and does
// not report that. It must use a smaller segment, or ask for space and then start.
func bootstrapOnFullDisk(b *bench) {
	b.wipe()
	b.config.SegmentBytes = 1 << 20
	log := b.machine.disk(b.logDir())
	log.Spare = -1
	log.Fill(b.config.SegmentBytes >> b.rng.Intn(8))
	b.repeat(func() error {
		err := b.start()
		if errors.Is(err, port.ErrNoSpace) && b.machine.failed == nil {
			b.advises(err, "free disk space")
			log.Drain()
			return b.start()
		}
		return err
	})
	log.Spare = 0
	log.Drain()
}

// checkMisled checks the diagnosis of a bootstrap that waits in vain, as the peers have had theirs.
func checkMisled(b *bench) {
	b.peers = newPeers(b.started)
	for i, name := range []string{"a", "b", "c"} {
		b.peers.ids[i] = core.MemberIDFor([]string{urlOf(name)}, "")
	}
	f := b.flags
	f.AdvertisePeerURLs = []string{urlOf("a")}
	diagnose := func(f boot.Flags, empty bool) error {
		who, err := f.InitialMembers()
		b.must(err)
		return errors.New(f.DiagnoseBootstrap(&b.peers, who, empty))
	}
	b.require(diagnose(f, false).Error() == "", invariantAdvice, "correct flags count as wrong")
	b.advises(diagnose(f, true), "its data is lost")
	other := f
	other.InitialClusterToken = "other"
	b.advises(diagnose(other, false), "--initial-cluster-token differs")
	other = f
	other.InitialCluster += ",d=" + urlOf("d")
	b.advises(diagnose(other, false), "--initial-cluster differs")
	b.peers.cluster++
	b.advises(diagnose(f, false), "its membership has changed")
}
