package show

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Health is the result of one endpoint's health check.
type Health struct {
	Endpoint string `json:"endpoint"`
	Healthy  bool   `json:"health"`
	Took     string `json:"took"`
	Error    string `json:"error,omitempty"`
}

// Status is the status of one endpoint.
type Status struct {
	Endpoint string             `json:"Endpoint"`
	Status   *pb.StatusResponse `json:"Status"`
}

// HashKV is the hash of one endpoint.
type HashKV struct {
	Endpoint string             `json:"Endpoint"`
	HashKV   *pb.HashKVResponse `json:"HashKV"`
}

// EndpointHealth shows health checks. The simple format omits unhealthy endpoints, which the caller
// reports on stderr.
func EndpointHealth(all []Health) Printable {
	return Printable{
		value: all,
		simple: func(w *simpleWriter) {
			for _, h := range all {
				if h.Error == "" {
					w.printf("%s is healthy: successfully committed proposal: took = %s\n", h.Endpoint, h.Took)
				}
			}
		},
		fields: func(w *fieldsWriter) {
			for _, h := range all {
				w.quoted("Endpoint", []byte(h.Endpoint))
				w.value("Health", h.Healthy)
				w.value("Took", h.Took)
				w.value("Error", h.Error)
				w.WriteByte('\n')
			}
		},
		table: func() (header []string, rows rows) {
			for _, h := range all {
				rows = append(rows, []string{h.Endpoint, strconv.FormatBool(h.Healthy), h.Took, h.Error})
			}
			return []string{"endpoint", "health", "took", "error"}, rows
		},
	}
}

// EndpointStatus shows the statuses of endpoints.
func EndpointStatus(all []Status) Printable {
	return Printable{
		value: all,
		simple: func(w *simpleWriter) {
			_, rows := statusTable(all)
			w.joinRows(rows)
		},
		fields: func(w *fieldsWriter) {
			for _, s := range all {
				statusFields(w, s.Endpoint, s.Status)
			}
		},
		table: func() ([]string, rows) { return statusTable(all) },
	}
}

func statusFields(w *fieldsWriter, endpoint string, r *pb.StatusResponse) {
	w.header(r.GetHeader())
	w.quoted("Version", []byte(r.GetVersion()))
	w.quoted("StorageVersion", []byte(r.GetStorageVersion()))
	w.value("DBSize", r.GetDbSize())
	w.value("DBSizeInUse", r.GetDbSizeInUse())
	w.value("DBSizeQuota", r.GetDbSizeQuota())
	w.value("Leader", r.GetLeader())
	w.value("IsLearner", r.GetIsLearner())
	w.value("RaftIndex", r.GetRaftIndex())
	w.value("RaftAppliedIndex", r.GetRaftAppliedIndex())
	w.value("Errors", r.GetErrors())
	w.quoted("Endpoint", []byte(endpoint))
	w.quoted("DowngradeTargetVersion", []byte(r.GetDowngradeInfo().GetTargetVersion()))
	w.value("DowngradeEnabled", r.GetDowngradeInfo().GetEnabled())
	w.WriteByte('\n')
}

func statusTable(all []Status) (header []string, rows rows) {
	for _, s := range all {
		r := s.Status
		rows = append(rows, []string{
			s.Endpoint,
			hexID(r.GetHeader().GetMemberId()),
			r.GetVersion(),
			r.GetStorageVersion(),
			formatSize(r.GetDbSize()),
			formatSize(r.GetDbSizeInUse()),
			percentUnused(r.GetDbSize(), r.GetDbSizeInUse()),
			formatSize(r.GetDbSizeQuota()),
			strconv.FormatBool(r.GetLeader() == r.GetHeader().GetMemberId()),
			strconv.FormatBool(r.GetIsLearner()),
			strconv.FormatUint(r.GetRaftTerm(), 10),
			strconv.FormatUint(r.GetRaftIndex(), 10),
			strconv.FormatUint(r.GetRaftAppliedIndex(), 10),
			strings.Join(r.GetErrors(), ", "),
			r.GetDowngradeInfo().GetTargetVersion(),
			strconv.FormatBool(r.GetDowngradeInfo().GetEnabled()),
		})
	}
	return []string{
		"endpoint", "ID", "version", "storage version", "db size", "in use", "percentage not in use", "quota", "is leader", "is learner",
		"raft term", "raft index", "raft applied index", "errors", "downgrade target version", "downgrade enabled",
	}, rows
}

func formatSize(bytes int64) string { return humanize.Bytes(uint64(bytes)) }

// percentUnused returns the free share of the database in percent, rounded up.
func percentUnused(size, inUse int64) string {
	if size == 0 {
		return "0%"
	}
	return fmt.Sprintf("%d%%", 100-inUse*100/size)
}

// EndpointHashKV shows the hashes of endpoints.
func EndpointHashKV(all []HashKV) Printable {
	table := func() (header []string, rows rows) {
		for _, h := range all {
			r := h.HashKV
			rows = append(rows, []string{h.Endpoint, fmt.Sprint(r.GetHash()), fmt.Sprint(r.GetHashRevision())})
		}
		return []string{"endpoint", "hash", "hash_revision"}, rows
	}
	return Printable{
		value: all,
		simple: func(w *simpleWriter) {
			_, rows := table()
			w.joinRows(rows)
		},
		fields: func(w *fieldsWriter) {
			for _, h := range all {
				r := h.HashKV
				w.header(r.GetHeader())
				w.quoted("Endpoint", []byte(h.Endpoint))
				w.value("Hash", r.GetHash())
				w.value("HashRevision", r.GetHashRevision())
				w.WriteByte('\n')
			}
		},
		table: table,
	}
}
