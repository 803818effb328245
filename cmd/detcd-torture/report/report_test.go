package report

import (
	"html"
	"strings"
	"testing"
	"time"
)

func write(t *testing.T, p Page, wants ...string) string {
	t.Helper()
	var page strings.Builder
	if err := p.Write(&page); err != nil {
		t.Fatal(err)
	}
	for _, want := range wants {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %s", want)
		}
	}
	return page.String()
}

// Failures and errors quote what a server has said, and that may be anything.
func TestPage_EscapesAllText(t *testing.T) {
	const text = `"></pre><script>alert(1)</script>`
	escaped := html.EscapeString(text)
	page := write(t, Page{Title: text, Setup: text, Summary: text, Command: text,
		Failure: "failure" + text, Picture: text, Length: time.Second,
		Spans: []Span{{What: text}, {What: text, Fault: true}}, Errors: []Error{{Kind: text}},
		Charts: []Chart{{Title: text, Series: []Series{{Name: text}}}},
	}, ">not passed<", "<pre>failure"+escaped, `sandbox="allow-scripts" srcdoc="`+escaped+`"`)
	if strings.Contains(page, "<script") {
		t.Errorf("the page has a script:\n%s", page)
	}
}

func TestPage_DrawsFiguresAndFaults(t *testing.T) {
	s := Series{Name: "m0"}
	s.Add(0, 0)
	s.Add(5*time.Second, 100)
	s.Add(10*time.Second, 150)
	page := write(t, Page{Length: 10 * time.Second,
		Charts: []Chart{{Title: "Memory", Series: []Series{s}}, {Title: "Nothing yet"}},
		Spans:  []Span{{What: "a cut", From: 2 * time.Second, Until: 3 * time.Second, Fault: true}},
		Errors: []Error{{Kind: "Unavailable", Storm: 3, FaultFree: 2, Etcd: 1}},
	}, ">passed<", `points="0,160.0 500,80.0 1000,40.0 "`, ">200</text>", `x="200" width="100"`,
		"<title>a cut</title>", "<td>3<td>2<td>1<td>Unavailable")
	if strings.Count(page, "<svg") != 2 || strings.Contains(page, "<iframe") {
		t.Errorf("want two charts and no picture:\n%s", page)
	}
}
