package show

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"pgregory.net/rapid"
)

// withFmt prints a range response the obvious way.
func withFmt(r *pb.RangeResponse, o Options) string {
	var out strings.Builder
	if o.Format == "json" {
		_ = json.NewEncoder(&out).Encode(r)
		return out.String()
	}
	if o.Format == "fields" {
		out.WriteString("\"ClusterID\" : 0\n\"MemberID\" : 0\n\"RaftTerm\" : 0\n")
	}
	for _, kv := range r.Kvs {
		switch {
		case o.Format == "fields":
			fmt.Fprintf(&out, "\"Key\" : %q\n\"CreateRevision\" : %d\n\"ModRevision\" : %d\n"+
				"\"Version\" : %d\n\"Value\" : %q\n\"Lease\" : %d\n",
				kv.Key, kv.CreateRevision, kv.ModRevision, kv.Version, kv.Value, kv.Lease)
		case o.Hex:
			for _, b := range [][]byte{kv.Key, kv.Value} {
				for _, c := range b {
					fmt.Fprintf(&out, `\x%02x`, c)
				}
				out.WriteString("\n")
			}
		default:
			fmt.Fprintf(&out, "%s\n%s\n", kv.Key, kv.Value)
		}
	}
	if o.Format == "fields" {
		out.WriteString("\"More\" : false\n\"Count\" : 0\n")
	}
	return out.String()
}

var bulkOptions = []Options{
	{Format: "simple"}, {Format: "simple", Hex: true}, {Format: "fields"}, {Format: "json"},
}

func TestGet_PrintsAsFmtDoes(t *testing.T) {
	short := rapid.OneOf(rapid.SliceOf(rapid.Byte()), rapid.SliceOf(rapid.ByteRange(' '-1, '~'+1)))
	content := rapid.Custom(func(t *rapid.T) []byte { // some exceed the output buffer
		times := rapid.SampledFrom([]int{1, 1, 1, 1, 1, 5000}).Draw(t, "times")
		return bytes.Repeat(short.Draw(t, "bytes"), times)
	})
	keyValue := rapid.Custom(func(t *rapid.T) *mvccpb.KeyValue {
		number := func() int64 { return rapid.Int64().Draw(t, "number") }
		return &mvccpb.KeyValue{
			Key: short.Draw(t, "key"), Value: content.Draw(t, "value"),
			CreateRevision: number(), ModRevision: number(), Version: number(), Lease: number(),
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		r := &pb.RangeResponse{Kvs: rapid.SliceOfN(keyValue, 0, 4).Draw(t, "kvs")}
		for _, o := range bulkOptions {
			var out strings.Builder
			p, _ := New(&out, o)
			if err := p.Print(Get(r)); err != nil || out.String() != withFmt(r, o) {
				t.Fatalf("%+v: %v, %.200q; want %.200q", o, err, out.String(), withFmt(r, o))
			}
		}
	})
}

func TestGet_AllocatesNothingForAKey(t *testing.T) {
	kv := &mvccpb.KeyValue{
		Key: []byte("/some/key"), Value: bytes.Repeat([]byte(`"v"`), 100),
		ModRevision: 1e6, Lease: 1e9,
	}
	response := Get(&pb.RangeResponse{Kvs: slices.Repeat([]*mvccpb.KeyValue{kv}, 10_000)})
	for _, o := range bulkOptions {
		p, _ := New(io.Discard, o)
		if n := testing.AllocsPerRun(2, func() { _ = p.Print(response) }); n > 100 {
			t.Errorf("%+v: %v allocations", o, n)
		}
	}
}

func TestDiffHunks_OfOneLineAreThoseOfTheSearch(t *testing.T) {
	texts := [][]string{nil, {""}, {"a"}, {"b"}, {"@@"}, {"-"}}
	for _, before := range texts {
		for _, after := range texts {
			got, want := diffHunks(before, after), searchHunks(before, after)
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%q to %q: %q, want %q", before, after, got, want)
			}
		}
	}
}
