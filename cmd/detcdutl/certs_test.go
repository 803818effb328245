package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestCerts_ReportsWhatItIssued(t *testing.T) {
	t.Chdir(t.TempDir())
	for i, c := range []struct {
		args, want string
		lines      int
	}{
		{"--member m1=a,10.0.0.1,m2=b --client root,app", "m1: valid for 10.0.0.1, a until 2", 5},
		{"--anonymous-client web", filepath.Join("pki", "anonymous-clients", "web") + ": valid", 1},
		{"--days 4000", "when the CA expires", 5},
		{"--rotate-ca=begin", "Then run --rotate-ca=switch", 1},
	} {
		out, err := run(strings.Fields("certs pki " + c.args)...)
		if err != nil || !strings.Contains(out, c.want) || strings.Count(out, "\n") != c.lines {
			t.Errorf("%s: error %v, want %d lines with %q:\n%s", c.args, err, c.lines, c.want, out)
		}
		if strings.Contains(out, "Created new CAs") != (i == 0) {
			t.Errorf("%s: only the first run creates CAs, and must report that:\n%s", c.args, out)
		}
	}
	for _, args := range [][]string{{"", "--member=m1=a"}, {"pki", "--client="},
		{"pki", "--anonymous-client="}, {"pki", "--rotate-ca="}, {"pki", "--member="}} {
		if out, err := run(append([]string{"certs"}, args...)...); err == nil {
			t.Errorf("%q was accepted:\n%s", args, out)
		}
	}
}
