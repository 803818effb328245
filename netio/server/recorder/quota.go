package recorder

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/quota"
)

// ExhaustedQuota returns the quota if the data is too close to it for a NOSPACE alarm to clear, or
// else 0.
func ExhaustedQuota(dataBytes, quotaBytes int64) int64 {
	if quotaBytes <= 0 || quota.BelowQuota(dataBytes, quotaBytes) {
		return 0
	}
	return quotaBytes
}

func (d *diagnosis) checkQuota() {
	data := d.latest(dataBytes) - float64(d.exemptBytes)
	limit := d.latest(quotaBytes)
	var owners []uint64
	for _, a := range d.alarms {
		if a.GetAlarm() == pb.AlarmType_NOSPACE {
			owners = append(owners, a.GetMemberID())
		}
	}
	switch {
	case len(owners) > 0:
		d.explainNoSpace(owners, int64(data), int64(limit))
	case limit > 0 && data > maxQuotaUsage*limit:
		d.addUrgent("Delete keys, compact the history, or raise --quota-backend-bytes. "+
			"Defragmentation is not needed.",
			"The data uses %.0f %% of the quota. At 100 %%, writes that add data are rejected.",
			100*data/limit)
	}
}

// explainNoSpace reports the cause of the alarms of owners. An alarm does not record its cause, so
// that follows from this member's present state, which also holds after a restart.
func (d *diagnosis) explainNoSpace(owners []uint64, data, limit int64) {
	clearing := "The alarm then clears automatically."
	if d.manualDisarm {
		clearing = "Then run `detcdctl alarm disarm`."
	}
	report := func(cause, advice string) {
		d.addUrgent(advice+" See docs/maintenance.md#recover-from-nospace.",
			"NOSPACE alarm: %s.", cause)
	}
	const shrink = "Delete unused keys and compact the history, or "
	effect := ", so " + clusterhealth.NoSpaceEffect(0)
	switch exhausted := ExhaustedQuota(data, limit); {
	case exhausted > 0:
		report(clusterhealth.NoSpaceEffect(exhausted),
			shrink+"raise --quota-backend-bytes on all members. "+clearing)
	case d.status.NeedsSpaceAlarm:
		report("this member is low on memory or disk space"+effect,
			"Its events say which. "+shrink+"add that resource. "+clearing)
	case slices.Contains(owners, 0):
		report("an operator has raised it"+effect, "Run `detcdctl alarm disarm`.")
	case slices.Contains(owners, uint64(d.status.ID)):
		advice := "The alarm clears automatically."
		if d.manualDisarm {
			advice = "Run `detcdctl alarm disarm`."
		}
		report("this member has raised it"+effect, fmt.Sprintf("Its data (%s) is below its quota "+
			"now: a large write was rejected, or space was freed. %s",
			humanize.Bytes(uint64(data)), advice))
	default:
		owner := strings.TrimPrefix(d.memberName(owners[0]), "Member ")
		report("member "+owner+" has raised it"+effect,
			"Its quota may be lower than the others', or it lacks memory or disk space. "+
				"`detcdctl top --cluster` shows its cause.")
	}
}
