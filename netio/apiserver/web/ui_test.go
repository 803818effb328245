package web

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRoot_LeadsBrowsersToThePage(t *testing.T) {
	const browser, notFound = "text/html,application/xhtml+xml,*/*;q=0.8", "404 page not found\n"
	for _, c := range []struct {
		ui, gateway          bool
		method, path, accept string
		code                 int
		location, body       string
	}{
		{true, true, "GET", "/", browser, 302, "./ui/", ""},
		{true, true, "GET", "/", "*/*", 404, "", notFound},
		{true, true, "POST", "/", browser, 404, "", notFound},
		{true, true, "GET", "/other", browser, 404, "", notFound},
		{false, true, "GET", "/", "", 404, "", notFound},
		{false, true, "GET", "/", browser, 404, "", uiDisabledText},
		{false, true, "GET", "/ui", "*/*", 404, "", uiDisabledText},
		{false, true, "GET", "/ui/", "*/*", 404, "", uiDisabledText},
		{true, false, "GET", "/", browser, 404, "", uiDisabledText},
	} {
		_, _, s := fronted(t, func(config *Config) { config.UI, config.Gateway = c.ui, c.gateway })
		r, w := httptest.NewRequest(c.method, c.path, nil), httptest.NewRecorder()
		r.Header.Set("Accept", c.accept)
		s.Main().ServeHTTP(w, r)
		body := strings.TrimSpace(w.Body.String())
		if w.Code != c.code || w.Header().Get("Location") != c.location ||
			body != strings.TrimSpace(c.body) {
			t.Errorf("%+v: %d %v %q", c, w.Code, w.Header(), body)
		}
	}
}
