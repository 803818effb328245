package workload

import (
	"bytes"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/sim/world/prng"
)

// A write that left its group could change the keys of other actors.
func TestNext_KeepsToItsGroup(t *testing.T) {
	s := prng.New(1, "keeps")
	mix := PickMix(s)
	mix.Groups = 3
	g := New(mix, s)
	for range 10_000 {
		r := g.Next(Known{Revision: 50, Compacted: 20})
		if read, ok := r.(*pb.RangeRequest); ok && bytes.Equal(read.Key, []byte{0}) {
			continue // it is about all keys
		}
		group := ""
		visit(r, func(key, end []byte) {
			if len(key) == 0 {
				return // it is refused
			}
			if group == "" {
				group = string(key[:1])
			}
			open := bytes.Equal(end, []byte{0})
			if !bytes.HasPrefix(key, []byte(group+"/")) || open && group != "z" || !open && len(end) > 0 && bytes.Compare(end, []byte(group+"0")) > 0 {
				t.Fatalf("a request of group %q has %q to %q: %v", group, key, end, r)
			}
		})
	}
}

// Reads can tell writes apart only if no two write the same value.
func TestNext_NoTwoPutsHaveOneValue(t *testing.T) {
	seen := map[string]bool{}
	for client := range 3 {
		s := prng.New(uint64(client), "values")
		g := New(PickMix(s), s)
		g.NameValues(string(rune('0'+client)) + ".")
		for range 2000 {
			if p, ok := g.Next(Known{Revision: 50}).(*pb.PutRequest); ok && len(p.GetValue()) > 0 {
				if seen[string(p.GetValue())] {
					t.Fatalf("value %q is put twice", p.GetValue())
				}
				seen[string(p.GetValue())] = true
			}
		}
	}
}

// What a transaction hides behind others is judged by nobody: so each kind of operation comes alone, with
// each of the flags that tell a former value.
func TestInner_HasEachKindAlone(t *testing.T) {
	s := prng.New(1, "inner")
	g, seen := New(PickMix(s), s), map[string]int{}
	for range 2000 {
		m := g.Inner(Known{Revision: 50, Compacted: 20})
		for depth := 0; m != nil; depth++ {
			ops := append(m.GetSuccess(), m.GetFailure()...)
			if m = nil; len(ops) != 1 {
				t.Fatalf("%d operations at depth %d", len(ops), depth)
			}
			switch o := ops[0].GetRequest().(type) {
			case *pb.RequestOp_RequestTxn:
				m = o.RequestTxn
			case *pb.RequestOp_RequestRange:
				seen["range"]++
			case *pb.RequestOp_RequestPut:
				seen[fmt.Sprintf("put, prev_kv %v, lease %v", o.RequestPut.GetPrevKv(), o.RequestPut.GetLease() != 0)]++
			case *pb.RequestOp_RequestDeleteRange:
				seen[fmt.Sprintf("deletion, prev_kv %v", o.RequestDeleteRange.GetPrevKv())]++
			}
		}
	}
	if len(seen) != 7 {
		t.Errorf("there are %v", seen)
	}
}

func visit(m proto.Message, see func(key, end []byte)) {
	switch r := m.(type) {
	case *pb.PutRequest:
		see(r.GetKey(), nil)
	case *pb.RangeRequest:
		see(r.GetKey(), r.GetRangeEnd())
	case *pb.DeleteRangeRequest:
		see(r.GetKey(), r.GetRangeEnd())
	case *pb.TxnRequest:
		for _, c := range r.GetCompare() {
			see(c.GetKey(), c.GetRangeEnd())
		}
		for _, ops := range [][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
			for _, op := range ops {
				for _, one := range []proto.Message{op.GetRequestPut(), op.GetRequestRange(), op.GetRequestDeleteRange(), op.GetRequestTxn()} {
					if one.ProtoReflect().IsValid() {
						visit(one, see)
					}
				}
			}
		}
	}
}
