package recovery

import (
	"slices"

	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/node/identity"
	"github.com/detcd/detcd/node/storage/wal"
)

// Path is where a member serves its Report as JSON, at its peer URLs.
const Path = "/recovery"

// Report is what a member tells its peers. A running member sets only Done and Cluster.
type Report struct {
	// Done has the Setting.ID of each recovery that its disk remembers.
	Done []string
	// Cluster is the cluster id on its disk, or 0.
	Cluster uint64

	// Plan is the Plan.Digest of a member that waits for a recovery.
	Plan string
	// Surveying is set until the following fields are known.
	Surveying bool
	// Dialer is the cluster id of a member that has just tried to connect to it, or 0.
	Dialer uint64
	// Data is nil if its disk is empty or Damaged.
	Data *Data
	// Damaged says why its data cannot be read.
	Damaged string
	// Backup identifies the backup that it can read. Otherwise NoBackup says why not.
	Backup, NoBackup string
	// Pledged is set once its old data can no longer start.
	Pledged bool
	// Recorded is set if it may have recorded this recovery in the bucket, without finishing it.
	Recorded bool
	Claim    Claim
	// Progress describes its restore, and has no addresses. Failure says why the last one failed.
	Progress, Failure string
}

func (r *Report) waits() bool { return r != nil && r.Plan != "" }

// HasData reports whether the member's disk has a cluster's entries, readable or not.
func (r *Report) HasData() bool { return r.Data != nil || r.Damaged != "" }

// Claim is how far a member is with writing the new cluster's data. It does not outlast a process.
type Claim uint8

// Claims. The values are on the wire.
const (
	Unclaimed Claim = iota
	Building
	Built
)

// Data describes a member's state after its whole WAL.
type Data struct {
	History identity.HistoryID
	// Terms has its snapshot's entry, or zeros, and then the last entry of each term in the WAL.
	Terms     []wal.LogEnd
	Committed uint64
	Revision  int64
	// Voters are those that count towards the quorum.
	Voters []core.Peer
	// Restored is set for a backup that a tool has restored, and that has not run.
	Restored bool
	// Series is its backup series, or empty.
	Series string
}

// End returns the last entry.
func (d *Data) End() wal.LogEnd { return d.Terms[len(d.Terms)-1] }

// termAt returns the term of an entry, or 0 if the WAL does not have it.
func (d *Data) termAt(index uint64) uint64 {
	i := slices.IndexFunc(d.Terms, func(last wal.LogEnd) bool { return last.Index >= index })
	if i < 0 || index < d.Terms[0].Index {
		return 0
	}
	return d.Terms[i].Term
}

// lacksCommitted reports whether other knows an entry to be committed that d does not have.
func (d *Data) lacksCommitted(other *Data) bool {
	own, committed := d.termAt(other.Committed), other.termAt(other.Committed)
	return other.Committed > d.End().Index || own != 0 && committed != 0 && own != committed
}
