package ui

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

// mostBytes is how large the whole page may be as it is sent.
const mostBytes = 400 << 10

func ask(method, path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	Handler().ServeHTTP(w, r)
	return w
}

func TestPage_IsSmall(t *testing.T) {
	size := 0
	for _, f := range files() {
		size += len(f.gzipped)
	}
	if size < 10<<10 || size > mostBytes {
		t.Errorf("the page has %d bytes, packed; want at most %d", size, mostBytes)
	}
}

// The page and all that it names are there, and nothing is named that is elsewhere.
func TestPage_HasItsFiles(t *testing.T) {
	page := ask("GET", "/ui/")
	if page.Code != http.StatusOK || !strings.HasPrefix(page.Header().Get("Content-Type"), "text/html") {
		t.Fatalf("%d, %v", page.Code, page.Header())
	}
	named := regexp.MustCompile(`(?:src|href)="([^"]*)"`).FindAllStringSubmatch(page.Body.String(), -1)
	if len(named) < 2 {
		t.Fatalf("it names %v", named)
	}
	for _, m := range named {
		path, here := strings.CutPrefix(m[1], "./")
		if !here {
			t.Errorf("%s is not relative to the page, which may be served anywhere", m[1])
			continue
		}
		plain, packed := ask("GET", "/ui/"+path), ask("GET", "/ui/"+path, "Accept-Encoding", "br, gzip")
		if plain.Code != http.StatusOK || packed.Header().Get("Content-Encoding") != "gzip" {
			t.Errorf("%s: %d, %v", path, plain.Code, packed.Header())
			continue
		}
		reader, err := gzip.NewReader(packed.Body)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(reader); err != nil || string(text) != plain.Body.String() {
			t.Errorf("%s differs when packed: %v", path, err)
		}
	}
}

func TestPage_Headers(t *testing.T) {
	page := ask("GET", "/ui/")
	for name, want := range map[string]string{
		"Content-Security-Policy": "default-src 'none'; script-src 'self'; ", "X-Content-Type-Options": "nosniff",
		"Referrer-Policy": "same-origin", "Cache-Control": "no-cache",
	} {
		if got := page.Header().Get(name); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	if again := ask("GET", "/ui/", "If-None-Match", page.Header().Get("ETag")); again.Code != http.StatusNotModified || again.Body.Len() > 0 {
		t.Errorf("the same page again: %d", again.Code)
	}
	for request, want := range map[string]int{
		"POST /ui/": http.StatusMethodNotAllowed, "GET /ui/nothing": http.StatusNotFound, "GET /ui/assets/": http.StatusNotFound,
		"GET /ui/../ui.go": http.StatusNotFound, "HEAD /ui/": http.StatusOK,
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := ask(method, path).Code; got != want {
			t.Errorf("%s: %d, want %d", request, got, want)
		}
	}
}
