package main

import (
	"errors"
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcdctl/request"
)

func readTxn(text string) (*pb.TxnRequest, error) {
	return request.ReadTxn(strings.NewReader(text), false, func(string) {})
}

func TestParseOp_ExitCodes(t *testing.T) {
	for line, want := range map[string]int{
		`get`:                       exitInvalidInput,
		`jump over`:                 exitInvalidInput,
		`get k --no-such-flag`:      exitInvalidInput,
		`get -h k`:                  exitInvalidInput,
		`put "bad \q" v`:            exitInvalidInput,
		`put k`:                     exitBadArgs,
		`put k v --lease=zz`:        exitBadArgs,
		`get k --prefix --from-key`: exitBadArgs,
		`get k --order=up`:          exitBadFeature,
		`"" k`:                      exitInvalidInput,
	} {
		_, err := readTxn("\n" + line + "\n\n\n")
		if f, ok := asFailure(err); !ok || f.code != want {
			t.Errorf("%s: %v (exit %d), want exit %d", line, err, f.code, want)
		}
	}
}

func TestSection_EndsAtAnEmptyLineOnly(t *testing.T) {
	const half = "\n  put a 1  \r\nput b 2\n \nget a\n"
	whole, err := readTxn(half + "\n")
	if first := whole.GetSuccess(); err != nil || len(first) != 2 {
		t.Fatalf("%d requests, %v", len(first), err)
	}
	if _, err := readTxn(half); !errors.Is(err, io.EOF) {
		t.Fatalf("half a section is taken for a whole one: %v", err)
	}
}

// Editors leave a file without an empty line at its end.
func TestReadTxn_SaysWhichEmptyLineIsMissing(t *testing.T) {
	for text, part := range map[string]string{
		"":                     "compares",
		"\nput a 1\n":          "success requests",
		"\nput a 1\n\n":        "failure requests",
		"\nput a 1\n\nget a":   "failure requests",
		"\nput a 1\n\nget a\n": "failure requests",
	} {
		_, err := readTxn(text)
		if want := "EOF\nThe empty line after the " + part + " is missing"; err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
