package tls

import (
	"strconv"
	"strings"
	"testing"
)

func TestDecodePEM_SkipsNoBlock(t *testing.T) {
	const block = "-----BEGIN CERTIFICATE-----\nYWJj\n-----END CERTIFICATE-----\n"
	prefixed := func(prefix string) string {
		return prefix + strings.ReplaceAll(strings.TrimSpace(block), "\n", "\n"+prefix) + "\n"
	}
	// Each text lies between two intact blocks.
	for name, c := range map[string]struct {
		text   string
		blocks int // 0 for a refusal
	}{
		"intact":           {block, 3},
		"OpenSSL's text":   {"Bag Attributes\nsubject=CN = ca #2\n" + block + "\n", 3},
		"from Windows":     {"\ufeff" + strings.ReplaceAll(block, "\n", "\r\n"), 3},
		"commented out":    {prefixed("# "), 2},
		"other comments":   {prefixed(";") + "# from -----BEGIN to -----END\n", 2},
		"after a comment":  {"# second CA" + block, 0},
		"on one line":      {strings.ReplaceAll(block, "\n", " ") + "\n", 0},
		"quoted":           {strconv.Quote(block) + "\n", 0},
		"UTF-16":           {"\xff\xfe" + strings.Join(strings.Split(block, ""), "\x00") + "\n", 0},
		"bad base64":       {strings.Replace(block, "YWJj", "YW*j", 1), 0},
		"no last line":     {"-----BEGIN CERTIFICATE-----\nYWJj\n", 0},
		"no final newline": {strings.TrimSpace(block), 0},
		"indented":         {prefixed("  "), 0},
	} {
		t.Run(name, func(t *testing.T) {
			blocks, err := DecodePEM([]byte(block + c.text + block))
			if len(blocks) != c.blocks || (err == nil) != (c.blocks > 0) {
				t.Fatalf("%d blocks and %v, want %d", len(blocks), err, c.blocks)
			}
			if err != nil && !strings.Contains(err.Error(), "line 4 ") {
				t.Errorf("the error does not name line 4: %v", err)
			}
		})
	}
}
