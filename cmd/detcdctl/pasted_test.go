package main

import (
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"mvdan.cc/sh/v3/shell"
)

func TestAdvice_KeepsNamesAsText(t *testing.T) {
	expand := func(string) string { return "expanded" }
	for _, name := range []string{"a $(touch ran)", "$HOME", `a"b\`, "it's", "a\nb", "--endpoints=x"} {
		if got, err := shell.Fields(envValue(name), expand); !slices.Equal(got, []string{name}) {
			t.Errorf("the variable %s is read as %q, %v", envValue(name), got, err)
		}
		a, _, _ := inProcess("detcdctl")
		a.global.user = name + ":password"
		command := strings.Split(a.adviceFor(rpctypes.ErrPermissionDenied), "`")[1]
		want := []string{"detcdctl", "role", "can", name, "read", "KEY"}
		if name[0] == '-' {
			want = slices.Insert(want, 3, "--")
		}
		if got, err := shell.Fields(command, expand); !slices.Equal(got, want) {
			t.Errorf("%s is read as %q, %v", command, got, err)
		}
	}
}
