package shell

import (
	"io"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/sim/world"
)

type clock struct{ *world.World }

func (c clock) After(d time.Duration, fn func()) { c.World.After(d, world.Client, fn) }

// typed returns what is printed when lines are typed, one each second.
func typed(text string) string {
	c, out := clock{world.New(1, nil)}, &strings.Builder{}
	s := NewSystem(c)
	defer s.Close()
	s.Commands["tidy"] = func(p *Process, _ []string) error {
		defer func() {
			p.Sleep(time.Millisecond)
			_ = p.println("tidied")
		}()
		p.Sleep(time.Hour)
		return nil
	}
	t := s.Open(Screen{Echo: io.Discard, Out: out, Err: out, Prompt: func(string) {}}, map[string]string{})
	for line := range strings.SplitSeq(text, "\n") {
		t.Type(line)
		for until := c.Now() + time.Second; c.Step(until); {
		}
	}
	return out.String()
}

func TestShell_PrintsWhatARealOnePrints(t *testing.T) {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("there is no sh to compare with")
	}
	for _, script := range []string{
		`a="x  y"; echo $a "$a" '$a' ${b:-none} $((2 + 3 * 4))`,
		"f() {\necho $# $2 \\\n\"$@\"\n}\nf a 'b c'; f",
		`false || echo a; false && echo b; ! true; echo $?; x=$(false); echo $?; x=1; echo $?`,
		`if false; then echo a; elif [ 2 -gt 1 ]; then echo b; else echo c; fi`,
		`n=0; until [ $n = 3 ]; do n=$((n + 1)); echo $n; done; for i in $(seq 2); do echo $i; done`,
		`printf '%s,%s\n' a b c d e f | grep -A 1 c | cut -d , -f 2; seq 12 | grep -c 1`,
		`echo a > f; echo b >> f; grep -v a < f; echo c > f; cat f; echo d >&2 2> /dev/null`,
		`x=1; (x=2); x=3 sh -c 'echo $x'; echo $x; unset x; test -z "$x" && echo empty`,
		`{ sleep 0.01; echo late; } & wait; echo after`,
		`echo "$(printf 'a\nb')" \$'a' "$"'a' a$ '$'"a"`,
		"x=1; cat <<END\n$x\n\nEND",
	} {
		real := exec.Command("sh", "-c", script)
		real.Dir = t.TempDir()
		want, err := real.CombinedOutput()
		if got := typed(script); got != string(want) || err != nil {
			t.Errorf("%s\nprints %q, and sh %q (%v)", script, got, want, err)
		}
	}
}

func TestShell_Signals(t *testing.T) {
	for script, want := range map[string]string{
		"tidy; echo no\n^C\necho next":          "tidied\nnext\n",
		"tidy & kill $!; wait; echo next":       "tidied\nnext\n",
		"tidy & kill -9 $!; wait; jobs":         "",
		"while true; do true; done\n^C\necho a": "a\n",
		"cat\na\n^D\necho b":                    "a\nb\n",
		"echo 'open\n^C\necho b":                "b\n",

		"{ sleep 0.1; echo b; } & kill -STOP $!\necho a; kill -CONT $!": "a\nb\n",
	} {
		if got := typed(script); got != want {
			t.Errorf("%s\nprints %q, want %q", script, got, want)
		}
	}
}

func TestShell_SaysWhatIsWrong(t *testing.T) {
	before := runtime.NumGoroutine()
	for script, want := range map[string]string{
		"frobnicate":                    "command not found",
		"echo )":                        "Error: 1:6",
		"f() { f; f; }; f":              "nested too deeply",
		"while true; do sleep 9 & done": "too many processes",
		"x=a; for i in $(seq 30); do x=$x$x; done": "more than 1 MiB",
		"case a in a) ;; esac":                     "unsupported syntax",
		"cat none":                                 "none: no such file",
		`echo $'a\nb'`:                             "are not supported",
		`x=a$'\t'`:                                 "are not supported",
		`echo "$(echo $"a")"`:                      "are not supported",
		"kill 99":                                  "no such job 99",
	} {
		if got := typed(script); !strings.Contains(got, want) {
			t.Errorf("%s\nprints %.200q, want %q", script, got, want)
		}
	}
	if left := runtime.NumGoroutine() - before; left > 0 {
		t.Errorf("%d threads are left after Close", left)
	}
}
