package main

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/randfill"

	"github.com/detcd/detcd/internal/decode"
)

func TestTable_IsWhatTheTypesMake(t *testing.T) {
	committed, err := os.ReadFile("../types.txt")
	if err != nil {
		t.Fatal(err)
	}
	if string(committed) != makeTable() {
		t.Error("the table is out of date: go run . > ../types.txt")
	}
}

// Each kind is filled in wholly, in part, and not at all. What the decoder makes of its protobuf
// is the JSON that Kubernetes makes of it.
func TestDecode_GivesKubernetesOwnJSON(t *testing.T) {
	codec := protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)
	if len(kinds()) < 100 {
		t.Fatalf("only %d kinds", len(kinds()))
	}
	for kind, goType := range kinds() {
		for seed, empty := range []float64{0, 0, 0.1, 0.3, 0.3, 0.6, 1} {
			object := reflect.New(goType).Interface().(runtime.Object)
			filler(int64(seed), empty).Fill(object)
			object.GetObjectKind().SetGroupVersionKind(kind)
			stored, err := runtime.Encode(codec, object)
			if err != nil {
				t.Fatal(err)
			}
			read, err := runtime.Decode(codec, stored)
			if err != nil {
				t.Fatal(err)
			}
			want, err := json.Marshal(read)
			if err != nil {
				t.Fatal(err)
			}
			got, _ := decode.Kubernetes(stored)
			if got.JSON == nil {
				t.Errorf("%v, seed %d: %s", kind, seed, got.Note)
			} else if a, b := parse(t, want), parse(t, got.JSON); !reflect.DeepEqual(a, b) {
				t.Errorf("%v, seed %d (- Kubernetes, + decoder):\n%s", kind, seed, cmp.Diff(a, b))
				break
			}
		}
	}
}

// filler fills in objects, and leaves this share of their fields empty.
func filler(seed int64, empty float64) *randfill.Filler {
	const depth = 24 // some types lead to themselves; the others end before
	return randfill.NewWithSeed(seed).MaxDepth(depth).NilChance(empty).NumElements(1, 2).Funcs(
		func(s *string, c randfill.Continue) {
			if c.Float64() >= empty {
				*s = c.String(0) + "\"\\\n\x1b<"
			}
		},
		func(n *int32, c randfill.Continue) { *n = int32(c.Uint32()) * int32(c.Intn(2)) },
		func(n *int64, c randfill.Continue) { *n = int64(c.Uint64()) * int64(c.Intn(2)) },
		func(*meta.TypeMeta, randfill.Continue) {},
		func(m *meta.MicroTime, c randfill.Continue) {
			if c.Float64() >= empty {
				m.Time = time.Unix(c.Int63n(1<<32), c.Int63n(1e9))
			}
		},
		func(f *meta.FieldsV1, _ randfill.Continue) { f.SetRawString(`{"f:spec": {".": {}}}`) },
		func(r *runtime.RawExtension, c randfill.Continue) {
			if c.Float64() >= empty {
				r.Raw = []byte(`{"any": [1, "two"]}`)
			}
		},
		func(q *resource.Quantity, c randfill.Continue) {
			*q = *resource.NewMilliQuantity(c.Int63n(5000), resource.DecimalSI)
		},
		func(v *intstr.IntOrString, c randfill.Continue) {
			if *v = intstr.FromInt32(c.Int31n(3) - 1); c.Bool() {
				*v = intstr.FromString(c.String(0))
			}
		},
	)
}

// parse reads JSON, but for the fields that are null: the decoder leaves out what is not stored.
func parse(t *testing.T, text []byte) (tree any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&tree); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	dropNulls(tree)
	return tree
}

func dropNulls(tree any) {
	switch tree := tree.(type) {
	case []any:
		for _, item := range tree {
			dropNulls(item)
		}
	case map[string]any:
		for name, value := range tree {
			if dropNulls(value); value == nil {
				delete(tree, name)
			}
		}
	}
}
