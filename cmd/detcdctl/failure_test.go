package main

import (
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func TestHint_EscapesTheUserName(t *testing.T) {
	var out strings.Builder
	a := &app{terminal: true, stderr: &out, global: globalFlags{user: "a\nb:password"}}
	a.printHint(rpctypes.ErrPermissionDenied)
	if !strings.Contains(out.String(), `role can "a\nb" read`) {
		t.Errorf("printed %q", &out)
	}
}
