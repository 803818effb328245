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
