package show

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// The JSON forms use the field names of clientv3.
type (
	leaseGrantJSON struct {
		*pb.ResponseHeader
		ID, TTL int64
		Error   string
	}
	leaseKeepAliveJSON struct {
		*pb.ResponseHeader
		ID, TTL int64
	}
	leaseTimeToLiveJSON struct {
		*pb.ResponseHeader
		ID         int64    `json:"id"`
		TTL        int64    `json:"ttl"`
		GrantedTTL int64    `json:"granted-ttl"`
		Keys       [][]byte `json:"keys"`
	}
	leaseIDJSON struct {
		ID int64 `json:"id"`
	}
	leasesJSON struct {
		*pb.ResponseHeader
		Leases []leaseIDJSON `json:"leases"`
	}
)

// LeaseGrant shows a granted lease.
func LeaseGrant(r *pb.LeaseGrantResponse) Printable {
	return Printable{
		value:   leaseGrantJSON{r.GetHeader(), r.GetID(), r.GetTTL(), r.GetError()},
		message: r,
		simple: func(w *simpleWriter) {
			// Scripts parse the second word and "granted with TTL(60s)". Some etcd tutorials look
			// for "ID X", which etcdctl lacks.
			w.printf("lease %016x granted with TTL(%ds), ID %016x\n", r.GetID(), r.GetTTL(), r.GetID())
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			w.lease("ID", r.GetID())
			w.value("TTL", r.GetTTL())
		},
	}
}

// LeaseRevoke shows that a lease is revoked.
func LeaseRevoke(id int64, r *pb.LeaseRevokeResponse) Printable {
	return Printable{
		value:   r,
		message: r,
		simple:  simpleLine("lease %016x revoked", id),
		fields:  headerOnly(r.GetHeader()),
	}
}

// LeaseKeepAlive shows one renewal.
func LeaseKeepAlive(r *pb.LeaseKeepAliveResponse) Printable {
	return Printable{
		value:   leaseKeepAliveJSON{r.GetHeader(), r.GetID(), r.GetTTL()},
		message: r,
		simple:  simpleLine("lease %016x keepalived with TTL(%d)", r.GetID(), r.GetTTL()),
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			w.lease("ID", r.GetID())
			w.value("TTL", r.GetTTL())
		},
	}
}

// LeaseTimeToLive shows a lease's remaining TTL, and its keys if requested.
func LeaseTimeToLive(r *pb.LeaseTimeToLiveResponse, keys bool) Printable {
	return Printable{
		value:   leaseTimeToLiveJSON{r.GetHeader(), r.GetID(), r.GetTTL(), r.GetGrantedTTL(), r.GetKeys()},
		message: r,
		simple: func(w *simpleWriter) {
			if r.GetGrantedTTL() == 0 && r.GetTTL() == -1 {
				w.printf("lease %016x already expired\n", r.GetID())
				return
			}
			w.printf("lease %016x granted with TTL(%ds), remaining(%ds)", r.GetID(), r.GetGrantedTTL(), r.GetTTL())
			if keys {
				w.printf(", attached keys(%s)", w.name(fmt.Sprintf("%s", r.GetKeys())))
			}
			w.line()
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			w.lease("ID", r.GetID())
			w.value("TTL", r.GetTTL())
			w.value("GrantedTTL", r.GetGrantedTTL())
			for _, key := range r.GetKeys() {
				w.quoted("Key", key)
			}
		},
	}
}

// Leases lists all leases.
func Leases(r *pb.LeaseLeasesResponse) Printable {
	value := leasesJSON{r.GetHeader(), make([]leaseIDJSON, 0, len(r.GetLeases()))} // not nil: "leases" is a list even if empty
	for _, l := range r.GetLeases() {
		value.Leases = append(value.Leases, leaseIDJSON{l.GetID()})
	}
	return Printable{
		value:   value,
		message: r,
		simple: func(w *simpleWriter) {
			w.printf("found %d leases\n", len(r.GetLeases()))
			for _, l := range r.GetLeases() {
				w.printf("%016x\n", l.GetID())
			}
		},
		fields: func(w *fieldsWriter) {
			w.header(r.GetHeader())
			for _, l := range r.GetLeases() {
				w.lease("ID", l.GetID())
			}
		},
	}
}
