package recorder

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/health"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/request"
	"github.com/detcd/detcd/statemachine/logentry"
)

// Thresholds for problems. `go test ./netio/server/recorder -rewrite` copies them to the alerts in
// deploy/alerts.yaml.
const (
	maxLagEntries                        = 10_000
	maxLeaderChanges, leaderChangeWindow = 3, 15 * time.Minute
	maxShadowLag                         = time.Minute
	// These are fractions of the respective limit.
	maxQuotaUsage, maxMemoryUsage, maxConnectionUsage = 0.85, 0.8, 0.8
	// Free disk space must cover diskCopies snapshots, plus diskHeadroomBytes. That exceeds the
	// level at which the member itself is low on space, so the warning comes first.
	diskCopies, diskHeadroomBytes = 2, 256 << 20
	certExpiryUrgent              = 7 * 24 * time.Hour
	maxBackupLag                  = 5 * time.Minute
	maxSyncMillis                 = 100
)

// These thresholds are stricter than the alerts', which page an operator.
const (
	certExpiryWarning = 30 * 24 * time.Hour
	stuckThreshold    = time.Second
)

// diagnosis holds the inputs and results of one check for problems.
type diagnosis struct {
	now     time.Time
	status  node.Status
	members []*inspectpb.Peer
	alarms  []*pb.AlarmMember
	points  []point // the last hour, newest last
	// exemptBytes is the part of the data that does not count towards the quota.
	exemptBytes int64
	// turnDuration is how long the current turn of the event loop has run.
	turnDuration time.Duration
	// filesMissing is set if the member's files are out of place (disk.ErrFilesMissing).
	filesMissing bool
	damagedFiles uint64
	// certExpiries is keyed by port name.
	certExpiries   map[string]time.Time
	failingReloads map[string]bool
	// maxConnections is the limit for clients. manualDisarm is set if only operators clear alarms.
	maxConnections int
	manualDisarm   bool
	// includeNames allows problems to name clients and the bucket. It is unset for reports, which
	// are shared.
	includeNames bool
	// starting means that the member has not joined its cluster since it started.
	starting bool

	found []*inspectpb.Problem
}

// newDiagnosis gathers the member's current state.
func (r *Recorder) newDiagnosis(points []point, members []*inspectpb.Peer) *diagnosis {
	v := r.source.Driver.View()
	defer v.Release()
	stored, _ := v.Sizes()
	var failingReloads map[string]bool
	if r.source.FailingReloads != nil {
		failingReloads = r.source.FailingReloads()
	}
	return &diagnosis{
		failingReloads: failingReloads,
		exemptBytes:    stored - v.QuotaBytes(),
		now:            time.Now(), status: r.source.Driver.Status(), members: members,
		alarms: v.Alarms(), points: points,
		filesMissing: r.source.FilesMissing() != nil, damagedFiles: r.source.Metrics.Damaged(), certExpiries: r.source.Certificates(),
		maxConnections: r.source.Descriptors.MaxClients, manualDisarm: r.source.Config.KeepAlarms,
		turnDuration: r.source.Turns.currentDuration(time.Now()), starting: r.source.Starting != nil && r.source.Starting(),
	}
}

// problems returns the problems with their advice, urgent ones first.
func (d *diagnosis) problems() []*inspectpb.Problem {
	d.checkHistory()
	d.checkCluster()
	d.checkTransfers()
	d.checkHealth()
	d.checkQuota()
	d.checkResources()
	d.checkDisk()
	d.checkCertificates()
	d.checkReloads()
	d.checkClients()
	d.checkBackups()
	d.checkShadow()
	slices.SortStableFunc(d.found, func(a, b *inspectpb.Problem) int {
		switch {
		case a.GetUrgent() == b.GetUrgent():
			return 0
		case a.GetUrgent():
			return -1
		}
		return 1
	})
	return d.found
}

func (d *diagnosis) addUrgent(advice, format string, args ...any) {
	d.found = append(d.found, &inspectpb.Problem{Text: fmt.Sprintf(format, args...), Advice: advice, Urgent: true})
}

func (d *diagnosis) addWarning(advice, format string, args ...any) {
	d.found = append(d.found, &inspectpb.Problem{Text: fmt.Sprintf(format, args...), Advice: advice})
}

// checkHistory comes first, as a different cluster history explains other problems, such as a
// missing leader.
func (d *diagnosis) checkHistory() {
	for _, id := range d.status.ForeignPeers {
		d.found = append(d.found, clusterhealth.OtherHistory(d.memberName(uint64(id))))
	}
	for _, m := range d.members {
		if m.GetOtherCluster() {
			d.found = append(d.found, clusterhealth.OtherCluster(d.memberName(m.GetId())))
		}
	}
}

func (d *diagnosis) checkCluster() {
	if d.status.Failed != nil {
		d.addUrgent("Check the server log for the cause. Acknowledged writes are safe.", "This member has stopped serving.")
	}
	if d.turnDuration > stuckThreshold {
		d.addUrgent("Save the output of `detcdctl report`. If the stall persists, restart the member.",
			"This member's event loop has been blocked for %.0f s.",
			d.turnDuration.Seconds())
	}
	if d.leaderless() {
		d.addUrgent("An election needs quorum: start the members that are down, or check the network. "+
			"If they are permanently lost, see docs/disaster-recovery.md#recover-from-quorum-loss.",
			"No leader: writes and linearizable reads fail.")
	}
	if d.starting {
		d.addWarning("It serves clients once it has joined a quorum.",
			"This member is starting and serves only diagnostics.")
	}
	for _, a := range d.alarms {
		if a.GetAlarm() != pb.AlarmType_CORRUPT {
			continue
		}
		if a.GetMemberID() == 0 {
			d.addUrgent("Start any members that are down to break the tie. Otherwise remove the least "+
				"trusted members, then run `detcdctl alarm disarm`. See docs/corruption.md#no-majority.",
				"CORRUPT alarm: the members' data differs and no majority agrees, so writes are "+
					"rejected.")
			continue
		}
		d.addUrgent("Test its RAM, then restart it with --repair-from-peers. See "+
			"docs/disaster-recovery.md#replace-a-member.",
			"%s is quarantined: its data differs from the majority.", d.memberName(a.GetMemberID()))
	}
	for _, m := range d.members {
		if m.GetOtherCluster() {
			continue // it must not be started, or waited for
		}
		// A member of another cluster history never catches up. checkHistory reports it.
		if m.GetPending() && !slices.Contains(d.status.ForeignPeers, port.MemberID(m.GetId())) {
			d.addWarning("It counts once it has started and caught up with the leader. If it was added by "+
				"mistake, remove it.",
				"%s is a pending voter, and does not count towards the quorum.", d.memberName(m.GetId()))
		}
		if !m.GetReached() {
			d.addWarning("Start it. If it is running, check the network, its peer URLs and its "+
				"certificates. The server log has the connection error.",
				"%s is unreachable.", d.memberName(m.GetId()))
		} else if m.GetMatch() > 0 && m.GetMatch()+maxLagEntries < d.status.Committed {
			d.addWarning("If the replication lag persists, check its disk and the network.", "%s is %d entries behind.", d.memberName(m.GetId()), d.status.Committed-m.GetMatch())
		}
	}
	if behind := d.latest(applyBacklog); behind > maxLagEntries {
		d.addWarning("If the backlog persists, give the member more CPU.",
			"This member has an apply backlog of %.0f entries.", behind)
	}
	changes := 0.0
	for _, p := range d.points {
		if p.unixMillis > d.now.Add(-leaderChangeWindow).UnixMilli() {
			changes = d.latest(leaderChanges) - float64(p.values[leaderChanges])
			break
		}
	}
	if changes > maxLeaderChanges {
		d.addWarning("Members or the network stall for longer than the election timeout. Check CPU load, "+
			"fsync latency and round-trip times.",
			"The leader has changed %.0f times within %.0f minutes.", changes, leaderChangeWindow.Minutes())
	}
}

func (d *diagnosis) checkTransfers() {
	for _, t := range d.status.Transfers {
		remaining := ""
		if t.Remaining > 0 {
			remaining = fmt.Sprintf(", about %v left", t.Remaining)
		}
		d.addWarning("Wait for it. A restart or a leader change starts the transfer again.",
			"%s is receiving a snapshot: %d %%%s.",
			d.memberName(uint64(t.To)), t.Percent, remaining)
	}
}

func (d *diagnosis) leaderless() bool { return d.status.Leader == 0 && !d.status.ExpectsLeader }

const slowDiskAdvice = "Check the disk and competing I/O. Put the WAL on a dedicated or faster disk " +
	"(--wal-dir)."

var healthAdvice = map[health.Cause]string{
	node.NoQuorum:    "Check that the other members are running, and the network between them.",
	node.WALStalled:  slowDiskAdvice,
	node.DiskFull:    "Free up what its log names, or compact. If it stays full, replace the member.",
	node.Lagging:     "Check its network, CPU load and disk, and the leader's disk.",
	node.ReadStalled: "Check the disks of the data directory and the WAL, and competing I/O.",
}

// checkHealth reports the member's health, unless "No leader" already covers it. Package
// clusterhealth parses the cause from the text.
func (d *diagnosis) checkHealth() {
	cause := d.status.Health.Cause
	if cause == node.Healthy || cause == node.NoQuorum && d.leaderless() {
		return
	}
	d.addUrgent(healthAdvice[cause], clusterhealth.UnhealthyPrefix+"%s): %s.", cause,
		cause.Description())
}

func (d *diagnosis) memberName(id uint64) string {
	for _, m := range d.members {
		if m.GetId() == id && m.GetName() != "" {
			return "Member " + m.GetName()
		}
	}
	return fmt.Sprintf("Member %x", id)
}

func (d *diagnosis) checkResources() {
	if used, limit := d.latest(memoryBytes), d.latest(memoryLimit); used > maxMemoryUsage*limit {
		d.addWarning("At 90 % it rejects very large reads and new watches. Delete keys, compact the "+
			"history, or add memory.",
			"This member uses %.0f %% of its memory limit.", 100*used/limit)
	}
	need := diskCopies*d.status.NextSnapshot + diskHeadroomBytes
	if free := d.latest(diskFree); free < float64(need) {
		d.addUrgent("Free up disk space for two snapshots and the WAL. A member with a full disk "+
			"serves no clients.",
			"This member has %s of free disk space.", humanize.Bytes(uint64(free)))
	}
}

func (d *diagnosis) checkDisk() {
	if d.filesMissing {
		d.addUrgent("Back up the data with `detcdctl snapshot save FILE --consistency=s`. Then "+
			"put the same directory back, and the member resumes. See docs/corruption.md#missing-files.",
			"This member rejects writes: its files were deleted or moved, or their volume was "+
				"unmounted.")
	}
	if d.damagedFiles > 0 {
		d.addUrgent("The member rewrites corrupt files automatically, but the disk is failing: "+
			"replace it. See docs/disaster-recovery.md#replace-a-member.",
			"Corruption was found on this member's disk.")
	}
	if d.status.SnapshotOverdue {
		d.addWarning("Check free disk space, and the server log for I/O errors.",
			"This member cannot write a snapshot, so its WAL is growing.")
	}
	took := median(d.points, syncP99, 5*time.Minute)
	if took > maxSyncMillis && d.status.Health.Cause != node.WALStalled {
		d.addWarning(slowDiskAdvice,
			"This member's fsync latency (p99) is %.0f ms. Writes wait for it whenever the quorum "+
				"needs this member.", took)
	}
}

func (d *diagnosis) checkCertificates() {
	for _, port := range []struct{ name, to string }{{"client", "clients"}, {"peer", "members"}} {
		expiry, known := d.certExpiries[port.name]
		remaining := expiry.Sub(d.now)
		if !known || remaining > certExpiryWarning {
			continue
		}
		p := &inspectpb.Problem{
			Text:   fmt.Sprintf("This member's TLS certificate for %s expires %s.", port.to, formatDaysLeft(remaining)),
			Advice: "Rotate the certificate, or the CA if that expires first. No restart is needed.", Urgent: remaining < certExpiryUrgent,
		}
		if remaining < 0 {
			p.Text = fmt.Sprintf("This member's TLS certificate for %s has expired.", port.to)
		}
		d.found = append(d.found, p)
	}
}

func (d *diagnosis) checkReloads() {
	for _, port := range []string{"client", "peer"} {
		if d.failingReloads[port] {
			d.addUrgent("It uses the previous ones, but cannot restart. Replace the files: its "+
				"server log has the error. See docs/security.md#rotate-certificates.",
				"This member cannot reload the TLS files of its %s port.", port)
		}
	}
}

// formatDaysLeft formats the time until an expiry in whole days.
func formatDaysLeft(remaining time.Duration) string {
	switch days := int(remaining.Hours() / 24); days {
	case 0:
		return "within a day"
	case 1:
		return "in 1 day"
	default:
		return fmt.Sprintf("in %d days", days)
	}
}

func (d *diagnosis) checkClients() {
	if i := slices.IndexFunc(d.status.Waiting, func(w request.Waiting) bool { return w.Overloaded() }); i >= 0 {
		client := ""
		if d.includeNames {
			client = ": " + d.status.Waiting[i].String()
		}
		d.addWarning("Other clients are still served. See the metric detcd_waiting_seconds for details.",
			"A client is overloading this member and is being throttled%s.", client)
	}
	if open := d.latest(clientCount); open > maxConnectionUsage*float64(d.maxConnections) {
		d.addWarning("Raise the open file limit (ulimit -n, or systemd's LimitNOFILE), or look for a "+
			"connection leak.",
			"%.0f client connections are open; the limit is %d.", open, d.maxConnections)
	}
}

func (d *diagnosis) checkBackups() {
	b := d.status.Backup
	if b.PendingAge > maxBackupLag { // same text on all members, so top shows it once
		d.addUrgent("Writes are not affected. For the cause, see `detcdctl top --cluster` or the "+
			"leader's server log. All members need the same --backup-to.",
			"Continuous backup is more than %.0f minutes behind.", maxBackupLag.Minutes())
	}
	if b.Problem == "" {
		return
	}
	detail := "can't use the bucket"
	for cause, failing := range b.Causes() {
		if failing {
			detail += " (" + cause + ")"
		}
	}
	if d.includeNames {
		detail = strings.TrimSuffix(b.Problem, ".")
	}
	d.addWarning("It retries, and writes are not affected. See docs/backup-restore.md#monitor-backups.",
		"Backups are failing: this member %s.", detail)
}

// checkShadow names no endpoint, and leaves the causes to the command that it advises.
func (d *diagnosis) checkShadow() {
	switch f := d.status.Follow; {
	case f.Stopped:
		d.addUrgent("`detcdctl follow status` shows the cause. To replicate again, restart all "+
			"members with empty data directories.", "This shadow has stopped following its source, and its data is "+
			"stale.")
	case f.Phase.Promoting():
		d.addWarning("`detcdctl follow status` shows the pending step.",
			"This shadow is being promoted, and its source may reject writes.")
	case f.Phase == logentry.Copying:
		d.addWarning("`detcdctl follow status` shows the progress and any errors.",
			"This shadow is still copying its source, and serves no keys.")
	case f.Behind > maxShadowLag:
		d.addUrgent("`detcdctl follow status` shows the cause. Replication stops if the source "+
			"compacts the missing revisions.",
			"This shadow's replication lag may exceed %.0f seconds.", maxShadowLag.Seconds())
	}
}

// latest returns the newest value of a series.
func (d *diagnosis) latest(series int) float64 {
	return float64(d.points[len(d.points)-1].values[series])
}
