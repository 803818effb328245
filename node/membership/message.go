package membership

import (
	"encoding/binary"
	"fmt"

	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/wire"
)

// In the layouts below, sizes are in bytes and numbers are little-endian.

// Probe is the message with which an uninitialized member queries a peer about the cluster.
//
//	wire.KindProbe (1) | life (8) | disk (8) | base (8)
type Probe struct {
	// RunID is the sender's Config.RunID, which identifies its run.
	RunID uint64
	// Disk and Base describe the sender's disk.
	Disk identity.DiskID
	Base identity.Base
}

const probeBytes = 1 + 3*8

// Encode returns the probe as a peer message.
func (p Probe) Encode() []byte {
	b := append(make([]byte, 0, probeBytes), wire.KindProbe)
	b = binary.LittleEndian.AppendUint64(b, p.RunID)
	b = binary.LittleEndian.AppendUint64(b, uint64(p.Disk))
	return binary.LittleEndian.AppendUint64(b, uint64(p.Base))
}

// DecodeProbe is the inverse of Probe.Encode.
func DecodeProbe(b []byte) (Probe, error) {
	if len(b) < probeBytes {
		return Probe{}, wire.ErrShortMessage
	}
	return Probe{
		RunID: binary.LittleEndian.Uint64(b[1:]),
		Disk:  identity.DiskID(binary.LittleEndian.Uint64(b[9:])),
		Base:  identity.Base(binary.LittleEndian.Uint64(b[17:])),
	}, nil
}

// ProbeResp is the response to a Probe.
//
//	wire.KindProbeResp (1) | life (8) | flags (1) | term (8) | admitted at (8) | lineage
type ProbeResp struct {
	// RunID is that of the probe.
	RunID uint64
	// Lineage decides, unless its verdict is identity.Unrecorded. The fields below serve that case.
	Lineage Lineage
	// Known is set if the prober is known to have participated in this cluster. It is flag 1.
	Known bool
	// Bootstrapped is set if the responder has entries beyond the bootstrap entries. It is flag 2.
	Bootstrapped bool
	// Term is the responder's term. If a leader admits the prober, it is the term of the admission.
	Term uint64
	// AdmittedAt is the index at which the prober is admitted, or 0 if it is not.
	AdmittedAt uint64
}

// Lineage is the part of a ProbeResp that identity.Decide needs. identity.ProbeResult describes it.
//
//	initialized (1) | verdict (1) | disk (8) | base (8) | genesis
type Lineage struct {
	Initialized bool
	Verdict     identity.Verdict
	Disk        identity.DiskID
	Base        identity.Base
	Genesis     identity.Genesis
}

const (
	probeRespBytes = 1 + 8 + 1 + 8 + 8
	lineageBytes   = 1 + 1 + 8 + 8
)

func (r ProbeResp) answer(from port.MemberID) identity.ProbeResult {
	l := r.Lineage
	return identity.ProbeResult{
		From:        from,
		Disk:        l.Disk,
		Initialized: l.Initialized,
		Base:        l.Base,
		Genesis:     l.Genesis,
		Verdict:     l.Verdict,
		Legacy:      l.Verdict == identity.Unrecorded,
	}
}

func (l *Lineage) append(b []byte) []byte {
	initialized := byte(0)
	if l.Initialized {
		initialized = 1
	}
	b = append(b, initialized, byte(l.Verdict))
	b = binary.LittleEndian.AppendUint64(b, uint64(l.Disk))
	b = binary.LittleEndian.AppendUint64(b, uint64(l.Base))
	return l.Genesis.Append(b)
}

func decodeLineage(b []byte) (Lineage, error) {
	if len(b) < lineageBytes {
		return Lineage{}, wire.ErrShortMessage
	}
	genesis, err := identity.DecodeGenesis(b[lineageBytes:])
	return Lineage{
		Initialized: b[0] != 0,
		Verdict:     identity.Verdict(b[1]),
		Disk:        identity.DiskID(binary.LittleEndian.Uint64(b[2:])),
		Base:        identity.Base(binary.LittleEndian.Uint64(b[10:])),
		Genesis:     genesis,
	}, err
}

// Encode returns the response as a peer message.
func (r ProbeResp) Encode() []byte {
	b := append(make([]byte, 0, probeRespBytes), wire.KindProbeResp)
	b = binary.LittleEndian.AppendUint64(b, r.RunID)
	flags := byte(0)
	if r.Known {
		flags |= 1
	}
	if r.Bootstrapped {
		flags |= 2
	}
	b = binary.LittleEndian.AppendUint64(append(b, flags), r.Term)
	b = binary.LittleEndian.AppendUint64(b, r.AdmittedAt)
	return r.Lineage.append(b)
}

// DecodeProbeResp is the inverse of ProbeResp.Encode. It does not check the message kind.
func DecodeProbeResp(b []byte) (ProbeResp, error) {
	if len(b) < probeRespBytes {
		return ProbeResp{}, wire.ErrShortMessage
	}
	r := ProbeResp{
		RunID:        binary.LittleEndian.Uint64(b[1:]),
		Known:        b[9]&1 != 0,
		Bootstrapped: b[9]&2 != 0,
		Term:         binary.LittleEndian.Uint64(b[10:]),
		AdmittedAt:   binary.LittleEndian.Uint64(b[18:]),
	}
	if len(b) == probeRespBytes { // 0.3.0 and 0.4.0 omit the lineage after an admission entry
		r.Lineage = unrecordedLineage()
		return r, nil
	}
	var err error
	r.Lineage, err = decodeLineage(b[probeRespBytes:])
	return r, err
}

// DescribeProbeResp renders an encoded ProbeResp for traces.
func DescribeProbeResp(payload []byte) (string, error) {
	r, err := DecodeProbeResp(payload)
	return r.text(), err
}

func (r *ProbeResp) text() string {
	switch l := r.Lineage; {
	case l.Verdict == identity.Unrecorded:
	case l.Initialized:
		return fmt.Sprintf("probe response: cluster history %x, member id is %v",
			uint64(l.Genesis.History()), l.Verdict)
	case l.Genesis.IsZero():
		return "probe response: uninitialized"
	default:
		return fmt.Sprintf("probe response: accepted the bootstrap of history %x by %d members",
			uint64(l.Genesis.History()), len(l.Genesis.Founders))
	}
	text := fmt.Sprintf("probe response: known member: %v, bootstrapped: %v, highest term %d",
		r.Known, r.Bootstrapped, r.Term)
	if r.AdmittedAt != 0 {
		text += fmt.Sprintf(", admitted by this leader in entry %d", r.AdmittedAt)
	}
	return text
}

// learnerCheck queries the leader on whether a learner has caught up. The sender's incarnation
// and batch number identify the request.
//
//	wire.KindLearnerCheck (1) | incarnation (8) | number (8) | member (8)
type learnerCheck struct{ incarnation, number, member uint64 }

const learnerCheckBytes = 1 + 3*8

func (c learnerCheck) encode() []byte {
	b := append(make([]byte, 0, learnerCheckBytes), wire.KindLearnerCheck)
	for _, v := range [...]uint64{c.incarnation, c.number, c.member} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return b
}

func decodeLearnerCheck(b []byte) (learnerCheck, error) {
	if len(b) < learnerCheckBytes {
		return learnerCheck{}, wire.ErrShortMessage
	}
	u := func(i int) uint64 { return binary.LittleEndian.Uint64(b[1+8*i:]) }
	return learnerCheck{incarnation: u(0), number: u(1), member: u(2)}, nil
}

// learnerCheckResp is the leader's response to a learnerCheck.
//
//	wire.KindLearnerCheckResp (1) | incarnation (8) | number (8) | ready (1)
type learnerCheckResp struct {
	incarnation, number uint64
	ready               bool
}

const learnerCheckRespBytes = 1 + 2*8 + 1

func (r learnerCheckResp) encode() []byte {
	b := append(make([]byte, 0, learnerCheckRespBytes), wire.KindLearnerCheckResp)
	b = binary.LittleEndian.AppendUint64(b, r.incarnation)
	b = binary.LittleEndian.AppendUint64(b, r.number)
	if r.ready {
		return append(b, 1)
	}
	return append(b, 0)
}

func decodeLearnerCheckResp(b []byte) (learnerCheckResp, error) {
	if len(b) < learnerCheckRespBytes {
		return learnerCheckResp{}, wire.ErrShortMessage
	}
	return learnerCheckResp{
		incarnation: binary.LittleEndian.Uint64(b[1:]),
		number:      binary.LittleEndian.Uint64(b[9:]),
		ready:       b[17] == 1,
	}, nil
}
