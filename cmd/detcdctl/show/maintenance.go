package show

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Alarm lists alarms. The simple format is protobuf's text format with fixed spacing, as the
// library's varies between builds.
func Alarm(r *pb.AlarmResponse) Printable {
	return Printable{
		message: r,
		simple: func(w *simpleWriter) {
			for _, a := range r.GetAlarms() {
				var parts []string
				if a.GetMemberID() != 0 {
					parts = append(parts, fmt.Sprintf("memberID:%d", a.GetMemberID()))
				}
				if a.GetAlarm() != pb.AlarmType_NONE {
					parts = append(parts, "alarm:"+a.GetAlarm().String())
				}
				w.line(strings.Join(parts, " "))
			}
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			for _, a := range r.GetAlarms() {
				w.id("MemberID", a.GetMemberID())
				w.value("AlarmType", a.GetAlarm())
				w.WriteByte('\n')
			}
		},
	}
}

// MoveLeader shows that leadership was transferred.
func MoveLeader(from, to uint64, r *pb.MoveLeaderResponse) Printable {
	return Printable{
		message: r,
		simple:  simpleLine("Leadership transferred from %x to %x", from, to),
	}
}

// Downgrade shows that a downgrade action (validate, enable or cancel) succeeded.
func Downgrade(action string, r *pb.DowngradeResponse) Printable {
	return Printable{
		message: r,
		simple:  simpleLine("Downgrade %s success, cluster version %s", action, r.GetVersion()),
	}
}
