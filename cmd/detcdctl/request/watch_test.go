package request

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestParseWatch_Arguments(t *testing.T) {
	for _, c := range []struct {
		line    string
		env     WatchKeys
		where   string
		command string
		flags   WatchFlags
		err     error
	}{
		{line: "foo", where: "foo"},
		{line: "foo bar", where: "foo bar"},
		{line: "foo --rev 3 bar --prev-kv", where: "foo bar", flags: WatchFlags{rev: 3, prevKV: true}},
		{line: "--prefix foo --progress-notify", where: "foo", flags: WatchFlags{prefix: true, progressNotify: true}},
		{line: "foo -- echo hi", where: "foo", command: "echo hi"},
		{line: "foo --rev=1 bar -- echo --rev=9 foo", where: "foo bar", command: "echo --rev=9 foo", flags: WatchFlags{rev: 1}},
		{line: "echo -- echo", where: "echo", command: "echo"},
		{line: "foo -- sh -c x -- y", where: "foo", command: "sh -c x -- y"},
		{line: "", err: errArgs},
		{line: "--rev 1", err: errArgs, flags: WatchFlags{rev: 1}},
		{line: "-- echo", err: errArgs},
		{line: "foo --", err: errNoCommand},
		{line: "", env: WatchKeys{"k", ""}, where: "k"},
		{line: "--prefix", env: WatchKeys{"k", ""}, where: "k", flags: WatchFlags{prefix: true}},
		{line: "-- echo", env: WatchKeys{"k", "l"}, where: "k l", command: "echo"},
		{line: "foo", env: WatchKeys{"k", ""}, err: errArgsConflict},
		{line: "foo -- echo", env: WatchKeys{"k", ""}, err: errArgsConflict},
		{line: "--", env: WatchKeys{"k", ""}, err: errNoCommand},
	} {
		r, err := ParseWatch(strings.Fields(c.line), c.env)
		if !errors.Is(err, c.err) {
			t.Errorf("watch %s: error %v, want %v", c.line, err, c.err)
		}
		if err != nil {
			continue
		}
		if where, command := strings.Join(r.rangeArgs, " "), strings.Join(r.Command, " "); where != c.where || command != c.command {
			t.Errorf("watch %s: watches %q and runs %q", c.line, where, command)
		}
		if !reflect.DeepEqual(r.Flags, c.flags) {
			t.Errorf("watch %s: %+v", c.line, r.Flags)
		}
	}
}

func TestParseWatch_ForgetsTheFlagsOfTheLineBefore(t *testing.T) {
	if _, err := ParseWatch([]string{"a", "--prefix", "--rev=5"}, WatchKeys{}); err != nil {
		t.Fatal(err)
	}
	r, err := ParseWatch([]string{"a"}, WatchKeys{})
	if err != nil || r.Flags != (WatchFlags{}) {
		t.Fatalf("%+v, %v", r.Flags, err)
	}
}

func TestWatchOptions_RangeAndPrefixExclude(t *testing.T) {
	r, err := ParseWatch([]string{"a", "b", "--prefix"}, WatchKeys{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Request(); err == nil || err.Error() != "`range_end` and `--prefix` are mutually exclusive" {
		t.Fatal(err)
	}
}

func TestWords(t *testing.T) {
	for line, want := range map[string][]string{
		``:                    nil,
		`a`:                   {"a"},
		`  a   b `:            {"a", "b"},
		`"a b" 'c "d"' e`:     {"a b", `c "d"`, "e"},
		`"a\tb\x00" ''`:       {"a\tb\x00", ""},
		`--x="y z"`:           {`--x="y`, `z"`},
		`it's`:                {"it's"},
		"日本 \"\\u65e5\"":      {"日本", "日"},
		`put k "a \"quote\""`: {"put", "k", `a "quote"`},
	} {
		got, err := Words(line)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %q, %v, want %q", line, got, err, want)
		}
	}
	if _, err := Words(`"\q"`); err == nil {
		t.Error("an escape that does not exist is taken")
	}
}
