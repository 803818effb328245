package main

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestArguments_NoCommandDropsOne(t *testing.T) {
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		_, err := run(append(strings.Fields(c.CommandPath())[1:], "one", "two")...)
		if err == nil || !strings.Contains(err.Error(), "unknown command") &&
			!strings.Contains(err.Error(), " arg") {
			t.Errorf("%s one two: %v", c.CommandPath(), err)
		}
		for _, child := range c.Commands() {
			visit(child)
		}
	}
	visit(rootCommand("detcdutl", io.Discard))
}

func TestDrill_NeverDropsTLS(t *testing.T) {
	c := &clusterClient{endpoints: []string{"http://a:1"}}
	if err := c.newFlags().Set("insecure-transport", "false"); err != nil {
		t.Fatal(err)
	}
	if err := c.configure(); err == nil || !strings.Contains(err.Error(), "TLS is required") {
		t.Errorf("error %v", err)
	}
}
