package main

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"testing"
)

// deflateRatio returns how many times the values shrink, if each is compressed alone.
func deflateRatio(t *testing.T, values [][]byte) float64 {
	t.Helper()
	var plain int
	var compressed bytes.Buffer
	w, err := flate.NewWriter(&compressed, flate.DefaultCompression)
	if err != nil {
		t.Fatal(err)
	}
	for _, value := range values {
		plain += len(value)
		w.Reset(&compressed)
		w.Write(value)
		w.Close()
	}
	return float64(plain) / float64(compressed.Len())
}

func TestValues_HaveTheirSizeAndCompressLikeObjects(t *testing.T) {
	for _, c := range []struct {
		spec      valueSpec
		low, high float64
	}{
		{valueSpec{bytes: 256}, 1, 2},
		{valueSpec{bytes: 1025}, 1.5, 3.5},
		{valueSpec{bytes: 8 << 10}, 3, 6},
		{valueSpec{bytes: 64 << 10}, 4, 10},
		{valueSpec{bytes: 8 << 10, random: true}, 0.9, 1},
	} {
		var values [][]byte
		for i := range 16 {
			value := c.spec.source().at(i, 0)
			if len(value) != c.spec.bytes {
				t.Fatalf("%+v: value %d has %d bytes", c.spec, i, len(value))
			}
			values = append(values, value)
		}
		ratio := deflateRatio(t, values)
		t.Logf("%+v shrinks %.1f times", c.spec, ratio)
		if ratio < c.low || ratio > c.high {
			t.Errorf("%+v shrinks %.1f times, want %v to %v", c.spec, ratio, c.low, c.high)
		}
	}
}

func TestValues_AreProtobufAndJSON(t *testing.T) {
	spec := valueSpec{bytes: 8 << 10}
	protobuf, _ := spec.object(2, 10)
	text, _ := spec.object(3, 10)
	if !bytes.HasPrefix(protobuf, []byte(kubeMagic)) || !json.Valid(text) {
		t.Errorf("got %q and %q", protobuf, text)
	}
}

// Values that share a template, and the versions of one value, differ too.
func TestValues_AreDistinctAndFollowFromTheSeed(t *testing.T) {
	for _, size := range []int{stampBytes, 100, 5000} {
		spec := valueSpec{bytes: size, seed: 7}
		source := spec.source()
		seen := map[string]bool{}
		for _, i := range []int{0, 1, len(source.pool), 2 * len(source.pool)} {
			for version := range 3 {
				value := source.at(i, version)
				if seen[string(value)] {
					t.Errorf("%d bytes: version %d of value %d is not new", size, version, i)
				}
				seen[string(value)] = true
				if !bytes.Equal(value, newValueSource(spec).at(i, version)) {
					t.Errorf("%d bytes: another source has another value %d", size, i)
				}
			}
		}
	}
}
