package main

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

// valueSpec describes the values of a load. They are Kubernetes objects by default, because real
// values compress, and a server may take another path for those that do not.
type valueSpec struct {
	bytes  int
	random bool // incompressible bytes instead of objects
	seed   uint64
}

// randomSuffix ends the label of a load or a row that uses random values.
const randomSuffix = ", random values"

// suffix returns the end of a load's label.
func (v valueSpec) suffix() string {
	if v.random {
		return randomSuffix
	}
	return ""
}

// next returns a new value that is unrelated to earlier ones.
func (v valueSpec) next() []byte {
	if !v.random {
		return v.source().at(rand.Int(), 0)
	}
	value := make([]byte, v.bytes)
	fillValue(value)
	return value
}

// refresher fills the value in a client's encoded request, and returns a function that replaces it
// for the next put. A client repeats a random value, which keeps those figures comparable with
// the ones of earlier releases.
func (v valueSpec) refresher(value []byte) func() {
	if v.random {
		fillValue(value)
		return func() {}
	}
	source := v.source()
	return func() { source.fill(value, rand.Int(), 0) }
}

// prepare builds the whole pool, which would otherwise take CPU time from the first round.
func (v valueSpec) prepare() {
	if v.random {
		return
	}
	for _, build := range v.source().pool {
		build()
	}
}

// sources maps each valueSpec to its *valueSource, so that all clients share one pool.
var sources sync.Map

func (v valueSpec) source() *valueSource {
	s, ok := sources.Load(v)
	if !ok {
		s, _ = sources.LoadOrStore(v, newValueSource(v))
	}
	return s.(*valueSource)
}

// valueSource makes values from a pool of templates. Encoding an object for each put would cost the
// load generator more CPU time than the put costs a server.
type valueSource struct {
	spec valueSpec
	pool []func() valueTemplate // each is built at its first use
}

// valueTemplate is a value, and the offset of the bytes that differ between its copies.
type valueTemplate struct {
	value   []byte
	stampAt int
}

const (
	// valuePoolBytes is large, so that the values in one compressed block are unrelated.
	valuePoolBytes = 16 << 20
	// stampBytes is the length of the last group of a UID.
	stampBytes = 12
	// scatteringFactor is odd, so that different numbers keep different low bits.
	scatteringFactor = 0x9e3779b97f4a7c15
)

func newValueSource(v valueSpec) *valueSource {
	s := &valueSource{spec: v}
	for i := range min(max(valuePoolBytes/max(v.bytes, 1), 16), 1<<14) {
		s.pool = append(s.pool, sync.OnceValue(func() valueTemplate { return v.template(i) }))
	}
	return s
}

// at returns a version of value i. Its versions differ in a few bytes, as after a status update.
func (s *valueSource) at(i, version int) []byte {
	value := make([]byte, s.spec.bytes)
	s.fill(value, i, version)
	return value
}

// fill is at without the allocation.
func (s *valueSource) fill(value []byte, i, version int) {
	t := s.pool[i%len(s.pool)]()
	copy(value, t.value)
	var number [8]byte
	binary.LittleEndian.PutUint64(number[:], (uint64(i)+uint64(version)<<32)*scatteringFactor)
	var stamp [stampBytes]byte
	hex.Encode(stamp[:], number[:stampBytes/2])
	copy(value[t.stampAt:], stamp[:])
}

// template returns the smallest object that reaches the size, cut to it. Half of the objects are
// protobuf, as Kubernetes stores its own types, and half are JSON, as it stores custom resources.
func (v valueSpec) template(i int) valueTemplate {
	lastStamp := max(v.bytes-stampBytes, 0)
	if v.random {
		var seed [32]byte
		binary.LittleEndian.PutUint64(seed[:], v.seed)
		binary.LittleEndian.PutUint64(seed[8:], uint64(i))
		value := make([]byte, v.bytes)
		_, _ = rand.NewChaCha8(seed).Read(value) // it never fails
		return valueTemplate{value, lastStamp}
	}
	for entries := 1; ; {
		value, uid := v.object(i, entries)
		if len(value) >= v.bytes {
			uidEnd := bytes.Index(value, []byte(uid)) + len(uid)
			return valueTemplate{value[:v.bytes], min(uidEnd-stampBytes, lastStamp)}
		}
		entries = entries*v.bytes/len(value) + 1
	}
}

// object encodes object i with a number of settings, environment variables or images.
func (v valueSpec) object(i, entries int) (value []byte, uid string) {
	const smallestPod = 4 << 10 // with a few variables, in JSON
	rng := rand.New(rand.NewPCG(v.seed, uint64(i)))
	var object kubeObject
	var kind string
	switch {
	case v.bytes < smallestPod:
		object, kind = newConfigMap(rng, i, entries), "ConfigMap"
	case i/2%4 == 0:
		object, kind = newNode(rng, i, 1, entries), "Node"
	default:
		object, kind = newPod(rng, i, 1, entries), "Pod"
	}
	uid = string(object.GetUID())
	if i%2 == 0 {
		return encodeObject("v1", kind, object), uid
	}
	object.SetGroupVersionKind(schema.GroupVersionKind{Version: "v1", Kind: kind})
	value, err := json.Marshal(object)
	if err != nil {
		panic(fmt.Sprintf("bench: %s: %v", kind, err)) // it is valid by construction
	}
	return value, uid
}

// fillValue fills value with incompressible bytes.
func fillValue(value []byte) {
	var word [8]byte
	for i := 0; i < len(value); i += len(word) {
		binary.LittleEndian.PutUint64(word[:], rand.Uint64())
		copy(value[i:], word[:])
	}
}
