package store

import (
	"strings"
	"testing"
)

func TestAuthor_SignatureIsReadAsWritten(t *testing.T) {
	long := strings.Repeat("u", 300)
	for _, c := range []struct {
		a, want Author
		bytes   int
	}{
		{Author{UnixMs: 1_766_000_000_120, Address: "10.1.2.3"}, Author{UnixMs: 1_766_000_000_000, Address: "10.1.2.3"}, 8},
		{Author{UnixMs: 1000, User: "ann", Address: "::ffff:10.1.2.3"}, Author{UnixMs: 1000, User: "ann", Address: "10.1.2.3"}, 13},
		{Author{UnixMs: 1999, Address: "2001:db8:1:2::/64"}, Author{UnixMs: 1000, Address: "2001:db8:1:2::/64"}, 14},
		{Author{UnixMs: 1000, Address: "@", User: "é"}, Author{UnixMs: 1000, Address: "@", User: "é"}, 9},
		{Author{UnixMs: -5}, Author{}, 6},
		{Author{UnixMs: 1 << 62}, Author{UnixMs: (1<<32 - 1) * 1000}, 6},
		{Author{User: long, Address: long}, Author{User: long[:64], Address: long[:64]}, 134},
		{Author{User: "a\xff"}, Author{User: "a\uFFFD"}, 8},
	} {
		s := Sign(&c.a, nil)
		data := s.Append(nil)
		got, rest, _ := ReadSignature(append(data[:len(data):len(data)], "after"...))
		if by := got.Author(); by == nil || *by != c.want || len(s.bytes) != c.bytes || got.plain != s.plain || string(rest) != "after" {
			t.Errorf("%+v is read as %+v, of %d bytes; want %+v of %d", c.a, by, len(s.bytes), c.want, c.bytes)
		}
		for cut := range data {
			if s, _, ok := ReadSignature(data[:cut]); s.bytes != nil || ok {
				t.Errorf("%+v: the first %d of %d bytes are taken for a signature", c.a, cut, len(data))
			}
		}
	}
}
