package main

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestBrokenConnection_RecognizesSocketWriteErrors(t *testing.T) {
	for text, want := range map[string]bool{
		"write tcp 127.0.0.1:1->127.0.0.1:2: write: broken pipe": true,
		"write unix @->m1:0: write: connection reset by peer":    true,
		"write /data/wal: no space left on device":               false,
		"etcdserver: no leader":                                  false,
	} {
		why, broken := connectionError(status.Error(codes.Unavailable, text))
		if broken != want || broken && why != text {
			t.Errorf("%q: got %q, %t; want %t", text, why, broken, want)
		}
	}
}
