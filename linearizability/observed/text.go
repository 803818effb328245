package observed

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"unicode"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// FormatMessage formats a request, a response or a part of one as a short line. It truncates long
// values, and prints lease ids in hex, like etcdctl. (Protobuf's text format is long, and
// deliberately varies between builds.)
func FormatMessage(m proto.Message) string {
	var b strings.Builder
	writeMessage(&b, m)
	return b.String()
}

// FormatTime formats a stamp, or a true time in nanoseconds, as simulated seconds.
func FormatTime[T uint64 | int64](at T) string {
	if uint64(at) >= math.MaxInt64 {
		return "never"
	}
	return fmt.Sprintf("%d.%04ds", at/1_000_000_000, at/100_000%10_000)
}

func writeMessage(b *strings.Builder, m proto.Message) {
	switch r := m.(type) {
	case *pb.PutRequest:
		fmt.Fprintf(b, "put %s=%s", FormatKey(r.GetKey()), FormatValue(r.GetValue()))
		writeFlag(b, r.GetPrevKv(), "prev")
		writeFlag(b, r.GetIgnoreValue(), "ignore-value")
		writeFlag(b, r.GetIgnoreLease(), "ignore-lease")
		writeLease(b, r.GetLease())
	case *pb.RangeRequest:
		fmt.Fprintf(b, "range %s", FormatRange(r.GetKey(), r.GetRangeEnd()))
		writeFlag(b, r.GetSerializable(), "serializable")
		writeFlag(b, r.GetKeysOnly(), "keys-only")
		writeFlag(b, r.GetCountOnly(), "count-only")
		writeNumber(b, "limit", r.GetLimit())
		writeNumber(b, "revision", r.GetRevision())
		writeNumber(b, "min-mod", r.GetMinModRevision())
		writeNumber(b, "max-mod", r.GetMaxModRevision())
		writeNumber(b, "min-create", r.GetMinCreateRevision())
		writeNumber(b, "max-create", r.GetMaxCreateRevision())
		if r.GetSortOrder() != 0 || r.GetSortTarget() != 0 {
			fmt.Fprintf(b, " sort %v %v", r.GetSortTarget(), r.GetSortOrder())
		}
	case *pb.DeleteRangeRequest:
		fmt.Fprintf(b, "delete %s", FormatRange(r.GetKey(), r.GetRangeEnd()))
		writeFlag(b, r.GetPrevKv(), "prev")
	case *pb.CompactionRequest:
		fmt.Fprintf(b, "compact %d", r.GetRevision())
		writeFlag(b, r.GetPhysical(), "physical")
	case *pb.TxnRequest:
		b.WriteString("txn if [")
		for i, c := range r.GetCompare() {
			writeSeparator(b, i)
			writeCompare(b, c)
		}
		b.WriteString("] then [")
		writeOps(b, r.GetSuccess())
		b.WriteString("] else [")
		writeOps(b, r.GetFailure())
		b.WriteString("]")
	case *pb.LeaseGrantRequest:
		fmt.Fprintf(b, "grant lease %x for %d s", r.GetID(), r.GetTTL())
	case *pb.LeaseRevokeRequest:
		fmt.Fprintf(b, "revoke lease %x", r.GetID())
	case *pb.LeaseCheckpointRequest:
		b.WriteString("checkpoint")
		for _, c := range r.GetCheckpoints() {
			if c.GetRemaining_TTL() == 0 {
				fmt.Fprintf(b, " lease %x is reset to its full TTL", c.GetID())
			} else {
				fmt.Fprintf(b, " lease %x has %d s left", c.GetID(), c.GetRemaining_TTL())
			}
		}
	case *pb.WatchCreateRequest:
		fmt.Fprintf(b, "watch %s", FormatRange(r.GetKey(), r.GetRangeEnd()))
		writeNumber(b, "from", r.GetStartRevision())
		for _, f := range r.GetFilters() {
			fmt.Fprintf(b, " %v", f)
		}
		writeFlag(b, r.GetPrevKv(), "prev")
		writeFlag(b, r.GetProgressNotify(), "progress")
		writeFlag(b, r.GetFragment(), "fragment")
	case *pb.InternalRaftRequest:
		writeInternalRequest(b, r)
	case *mvccpb.KeyValue:
		fmt.Fprintf(b, "%s=%s(v%d,c%d,m%d", FormatKey(r.GetKey()), FormatValue(r.GetValue()), r.GetVersion(), r.GetCreateRevision(), r.GetModRevision())
		if r.GetLease() != 0 {
			fmt.Fprintf(b, ",lease %x", r.GetLease())
		}
		b.WriteByte(')')
	case *mvccpb.Event:
		fmt.Fprintf(b, "%v %s@%d", r.GetType(), FormatKey(r.GetKv().GetKey()),
			r.GetKv().GetModRevision())
	default:
		writeResponse(b, m)
	}
}

func writeResponse(b *strings.Builder, m proto.Message) {
	switch r := m.(type) {
	case *pb.PutResponse:
		fmt.Fprintf(b, "ok revision %d", r.GetHeader().GetRevision())
	case *pb.RangeResponse:
		fmt.Fprintf(b, "revision %d count %d", r.GetHeader().GetRevision(), r.GetCount())
		writeList(b, r.GetKvs())
		writeFlag(b, r.GetMore(), "more")
	case *pb.DeleteRangeResponse:
		fmt.Fprintf(b, "revision %d deleted %d", r.GetHeader().GetRevision(), r.GetDeleted())
	case *pb.CompactionResponse:
		fmt.Fprintf(b, "revision %d", r.GetHeader().GetRevision())
	case *pb.LeaseGrantResponse:
		fmt.Fprintf(b, "ok revision %d lease %x for %d s", r.GetHeader().GetRevision(), r.GetID(), r.GetTTL())
	case *pb.LeaseRevokeResponse:
		fmt.Fprintf(b, "ok revision %d", r.GetHeader().GetRevision())
	case *pb.TxnResponse:
		fmt.Fprintf(b, "revision %d succeeded %v [", r.GetHeader().GetRevision(), r.GetSucceeded())
		for i, op := range r.GetResponses() {
			writeSeparator(b, i)
			if inner := oneofMessage(op); inner != nil {
				writeMessage(b, inner)
			}
		}
		b.WriteString("]")
	case *pb.WatchResponse:
		fmt.Fprintf(b, "watch %d revision %d", r.GetWatchId(), r.GetHeader().GetRevision())
		writeFlag(b, r.GetCreated(), "created")
		writeFlag(b, r.GetCanceled(), "canceled")
		writeFlag(b, r.GetFragment(), "fragment")
		writeNumber(b, "compacted", r.GetCompactRevision())
		writeList(b, r.GetEvents())
	case nil:
		b.WriteString("nothing")
	default:
		writeFields(b, m)
	}
}

// writeInternalRequest writes a logged request without its wrapper.
func writeInternalRequest(b *strings.Builder, r *pb.InternalRaftRequest) {
	written := false
	r.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Message() != nil && !f.IsList() && f.Name() != "header" && !written {
			written = true
			writeMessage(b, v.Message().Interface())
		}
		return true
	})
	if !written {
		b.WriteString("nothing")
	}
}

// writeFields writes any message: its name and the fields that are set.
func writeFields(b *strings.Builder, m proto.Message) {
	r := m.ProtoReflect()
	if !r.IsValid() {
		b.WriteString("nothing")
		return
	}
	b.WriteString(string(r.Descriptor().Name()))
	fields := r.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if !r.Has(f) {
			continue
		}
		if f.Name() == "header" {
			if h, ok := r.Get(f).Message().Interface().(*pb.ResponseHeader); ok {
				fmt.Fprintf(b, " revision %d", h.GetRevision())
			}
			continue
		}
		fmt.Fprintf(b, " %s=%s", f.Name(), fieldText(f, r.Get(f)))
	}
}

// fieldText formats a field's value. Lease ids are in hex.
func fieldText(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch {
	case f.IsMap():
		return fmt.Sprintf("%d entries", v.Map().Len())
	case f.IsList():
		texts := make([]string, 0, maxListed)
		for i := range v.List().Len() {
			if i == maxListed {
				texts = append(texts, fmt.Sprintf("… %d more", v.List().Len()-i))
				break
			}
			texts = append(texts, elementText(f, v.List().Get(i)))
		}
		return "[" + strings.Join(texts, "; ") + "]"
	}
	return elementText(f, v)
}

func elementText(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return FormatMessage(v.Message().Interface())
	case protoreflect.BytesKind:
		if f.Name() == "key" || f.Name() == "range_end" || f.Name() == "name" {
			return FormatKey(v.Bytes())
		}
		return FormatValue(v.Bytes())
	case protoreflect.EnumKind:
		if value := f.Enum().Values().ByNumber(v.Enum()); value != nil {
			return string(value.Name())
		}
	case protoreflect.Int64Kind:
		if IsLeaseField(f) {
			return fmt.Sprintf("%x", v.Int())
		}
	}
	return v.String()
}

// IsLeaseField reports whether a field holds a lease id.
func IsLeaseField(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.Int64Kind && !f.IsList() &&
		(f.Name() == "lease" || f.Name() == "ID" && strings.HasPrefix(string(f.Parent().Name()), "Lease"))
}

// maxListed is how many elements of a list are printed. The rest are counted.
const maxListed = 12

func writeList[M proto.Message](b *strings.Builder, parts []M) {
	for i, part := range parts {
		if i == maxListed {
			fmt.Fprintf(b, " … %d more", len(parts)-i)
			return
		}
		b.WriteByte(' ')
		writeMessage(b, part)
	}
}

// oneofMessage returns the message in a RequestOp or ResponseOp, or nil.
func oneofMessage(m proto.Message) (inner proto.Message) {
	m.ProtoReflect().Range(func(_ protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		inner = v.Message().Interface()
		return false
	})
	return inner
}

func writeOps(b *strings.Builder, ops []*pb.RequestOp) {
	for i, op := range ops {
		writeSeparator(b, i)
		if inner := oneofMessage(op); inner != nil {
			writeMessage(b, inner)
		}
	}
}

func writeCompare(b *strings.Builder, c *pb.Compare) {
	sign := c.GetResult().String()
	if signs := [...]string{"=", ">", "<", "!="}; int(c.GetResult()) < len(signs) && c.GetResult() >= 0 {
		sign = signs[c.GetResult()]
	}
	keys := FormatRange(c.GetKey(), c.GetRangeEnd())
	switch u := c.GetTargetUnion().(type) {
	case *pb.Compare_Version:
		fmt.Fprintf(b, "version(%s)%s%d", keys, sign, u.Version)
	case *pb.Compare_CreateRevision:
		fmt.Fprintf(b, "create(%s)%s%d", keys, sign, u.CreateRevision)
	case *pb.Compare_ModRevision:
		fmt.Fprintf(b, "mod(%s)%s%d", keys, sign, u.ModRevision)
	case *pb.Compare_Value:
		fmt.Fprintf(b, "value(%s)%s%s", keys, sign, FormatValue(u.Value))
	case *pb.Compare_Lease:
		fmt.Fprintf(b, "lease(%s)%s%x", keys, sign, u.Lease)
	default:
		fmt.Fprintf(b, "%v(%s)%s0", c.GetTarget(), keys, sign)
	}
}

// FormatRange formats a request's key range.
func FormatRange(key, end []byte) string {
	switch {
	case len(end) == 0:
		return FormatKey(key)
	case len(end) == 1 && end[0] == 0:
		return FormatKey(key) + ".."
	}
	return FormatKey(key) + ".." + FormatKey(end)
}

const (
	maxKeyBytes   = 40
	maxValueBytes = 24
)

// FormatKey formats a key, quoted unless it is printable ASCII.
func FormatKey(k []byte) string {
	if len(k) == 0 {
		return `""`
	}
	return FormatBytes(k, maxKeyBytes)
}

// FormatValue formats a value, truncated if long.
func FormatValue(v []byte) string { return FormatBytes(v, maxValueBytes) }

// FormatBytes formats up to limit bytes, quoted unless they are printable ASCII.
func FormatBytes(v []byte, limit int) string {
	prefix := v[:min(len(v), limit)]
	text := string(prefix)
	if bytes.ContainsFunc(prefix, func(c rune) bool { return c > unicode.MaxASCII || !unicode.IsPrint(c) }) {
		text = fmt.Sprintf("%q", prefix)
	}
	if len(v) > limit {
		return fmt.Sprintf("%s…(%d bytes)", text, len(v))
	}
	return text
}

func writeSeparator(b *strings.Builder, i int) {
	if i > 0 {
		b.WriteString("; ")
	}
}

func writeFlag(b *strings.Builder, set bool, name string) {
	if set {
		b.WriteString(" " + name)
	}
}

func writeNumber(b *strings.Builder, name string, n int64) {
	if n != 0 {
		fmt.Fprintf(b, " %s=%d", name, n)
	}
}

func writeLease(b *strings.Builder, id int64) {
	if id != 0 {
		fmt.Fprintf(b, " lease=%x", id)
	}
}
