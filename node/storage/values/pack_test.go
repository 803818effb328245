package values

import (
	"bytes"
	"encoding/base64"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestLooksRandom(t *testing.T) {
	chance := rand.NewChaCha8([32]byte{})
	for _, size := range []int{1025, 4096, 8200, 1 << 20} {
		skipped := 0
		for range 20 {
			random := make([]byte, size)
			_, _ = chance.Read(random)
			if looksRandom(random) {
				skipped++
			}
			for name, compressible := range map[string][]byte{
				"base64":        base64.StdEncoding.AppendEncode(nil, random),
				"half text":     slices.Concat(random, bytes.Repeat([]byte("text "), size/5)),
				"a short value": random[:200],
			} {
				if looksRandom(compressible) {
					t.Fatalf("%s of %d bytes is not compressed", name, len(compressible))
				}
			}
		}
		if skipped < 19 {
			t.Errorf("only %d of 20 random values of %d bytes skip the encoder", skipped, size)
		}
	}
}

// Binary values may have many different bytes, and still compress well.
func TestPack_CompressesBinaryValues(t *testing.T) {
	chance := rand.NewChaCha8([32]byte{})
	certificate := make([]byte, 907)
	_, _ = chance.Read(certificate)
	var numbers []byte // a stride of 32 samples only their lowest bytes
	for range 1024 {
		numbers = order.AppendUint64(numbers, chance.Uint64()%1000)
	}
	decoder, err := newDecoder()
	if err != nil {
		t.Fatal(err)
	}
	defer decoder.Close()
	p := packer{decoder: decoder}
	for name, value := range map[string][]byte{
		"a repeated DER certificate": bytes.Repeat(certificate, 20),
		"small 64-bit numbers":       numbers,
	} {
		plain, least := 0, len(value)
		for keyBytes := range 64 {
			kv := slices.Concat(bytes.Repeat([]byte("k"), keyBytes), value)
			stored, kind, err := p.append(nil, Value{KeyValue: kv})
			if err != nil {
				t.Fatal(err)
			}
			if kind == kindPlain {
				plain++
			}
			least = min(least, len(stored))
		}
		if plain > 0 {
			t.Errorf("%s: %d bytes compress to %d, but not for %d of 64 key lengths",
				name, len(value), least, plain)
		}
	}
}
