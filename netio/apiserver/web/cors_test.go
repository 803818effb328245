package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func asked(t *testing.T, method, url, host, origin string) *http.Response {
	t.Helper()
	r, err := http.NewRequest(method, url, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	r.Host = host
	if origin != "" {
		r.Header.Set("Origin", origin)
	}
	resp, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp
}

func TestCORS_MarksAllAnswersToOriginsThatAreAllowed(t *testing.T) {
	for _, c := range []struct {
		allowed      []string
		origin, want string
	}{
		{nil, "", ""},
		{nil, "http://a", ""},
		{[]string{"*"}, "http://a", "*"},
		{[]string{"http://a", "http://b"}, "http://b", "http://b"},
		{[]string{"http://a"}, "http://b", ""},
		{[]string{"http://a"}, "", ""},
	} {
		_, address, _ := fronted(t, func(config *Config) { config.CORS = c.allowed })
		for _, request := range []string{"POST /v3/kv/put", "GET /v3/kv/put", "POST /v3/nowhere", "GET /nowhere", "GET /version", "OPTIONS /v3/kv/put", "OPTIONS /nowhere"} {
			method, path, _ := strings.Cut(request, " ")
			resp := asked(t, method, "http://"+address+path, "", c.origin)
			h := resp.Header
			if got := h.Get("Access-Control-Allow-Origin"); got != c.want {
				t.Errorf("%q allowed, %s from %q: %q, want %q", c.allowed, request, c.origin, got, c.want)
			}
			if got := h.Get("Access-Control-Allow-Headers") == "accept, content-type, authorization" &&
				h.Get("Access-Control-Allow-Methods") == "POST, GET, OPTIONS, PUT, DELETE"; got != (c.want != "") {
				t.Errorf("%q allowed, %s from %q: headers %v", c.allowed, request, c.origin, h)
			}
			if method == "OPTIONS" && (c.want != "" || c.origin == "") && (resp.StatusCode != http.StatusOK || resp.ContentLength != 0) {
				t.Errorf("%s: %s, %d bytes", request, resp.Status, resp.ContentLength)
			}
		}
	}
}

// A browser sends a page's request without asking first, so the server has to refuse it.
func TestCORS_OnlyOwnAndListedPagesAreServed(t *testing.T) {
	s := new(Server)
	s.config.CORS = []string{"http://listed.test"}
	s.config.HostWhitelist = []string{"*", "allowed.test"}
	s.config.AdvertiseClientURLs = []url.URL{{Scheme: "http", Host: "DB.test:2379"}}
	for _, c := range []struct {
		name, member, origin, site string
		served                     bool
	}{
		{"curl, a probe", "http://any.test:2379", "", "", true},
		{"a listed page", "http://10.0.0.1:2379", "http://listed.test", "cross-site", true},
		{"an address", "http://10.0.0.1:2379", "http://10.0.0.1:2379", "", true},
		{"an IPv6 address", "http://[::1]:2379", "http://[::1]:2379", "", true},
		{"a forwarded port", "http://localhost:12379", "http://localhost:12379", "same-origin", true},
		{"the advertised name", "http://db.test:2379", "http://db.test:2379", "", true},
		{"a whitelisted name", "http://allowed.test", "http://allowed.test", "", true},
		{"any name with TLS", "https://any.test:2379", "https://any.test:2379", "same-origin", true},
		{"a websocket library with TLS", "https://any.test:2379", "http://any.test:2379", "", true},
		{"a TLS proxy", "http://ui.test", "https://ui.test", "", true},
		{"a TLS proxy that sets Host", "http://10.0.0.1:2379", "https://ui.test", "same-origin", true},

		{"another site", "http://10.0.0.1:2379", "http://site.test", "", false},
		{"another site with TLS", "https://db.test:2379", "https://site.test", "cross-site", false},
		{"another port", "http://127.0.0.1:2379", "http://127.0.0.1:8000", "same-site", false},
		{"a rebound name", "http://site.test:2379", "http://site.test:2379", "", false},
		{"a file or sandbox", "http://127.0.0.1:2379", "null", "cross-site", false},
	} {
		for _, method := range []string{"GET", "POST"} {
			served, answer := false, httptest.NewRecorder()
			r := httptest.NewRequest(method, c.member+"/v3/kv/deleterange", strings.NewReader("{}"))
			r.Header.Set("Origin", c.origin)
			r.Header.Set("Sec-Fetch-Site", c.site)
			next := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served = true })
			s.withAccessControl(next).ServeHTTP(answer, r)
			if refused := answer.Code == http.StatusForbidden; served != c.served || refused == served {
				t.Errorf("%s, %s: served: %v, status %d", c.name, method, served, answer.Code)
			}
		}
	}
}

func TestCORS_CoversTheMetricsPort(t *testing.T) {
	_, _, s := fronted(t, nil)
	for origin, want := range map[string]int{"": http.StatusOK, "http://site.test": http.StatusForbidden} {
		r, answer := httptest.NewRequest("GET", "/metrics", nil), httptest.NewRecorder()
		r.Header.Set("Origin", origin)
		s.Metrics().ServeHTTP(answer, r)
		if answer.Code != want {
			t.Errorf("origin %q: status %d", origin, answer.Code)
		}
	}
}

func TestHostWhitelist(t *testing.T) {
	for _, c := range []struct {
		allowed []string
		host    string
		want    int
	}{
		{nil, "anything", 200},
		{[]string{"*"}, "anything", 200},
		{[]string{"good", "::1"}, "good", 200},
		{[]string{"good", "::1"}, "good:80", 200},
		{[]string{"good", "::1"}, "[::1]:80", 200},
		{[]string{"good", "::1"}, "[::1]", 200},
		{[]string{"good"}, "bad", http.StatusMisdirectedRequest},
		{[]string{"good"}, "bad:80", http.StatusMisdirectedRequest},
	} {
		_, address, _ := fronted(t, func(config *Config) { config.HostWhitelist = c.allowed })
		for _, path := range []string{"/version", "/v3/kv/put"} {
			method := "POST"
			if path == "/version" {
				method = "GET"
			}
			if resp := asked(t, method, "http://"+address+path, c.host, ""); resp.StatusCode != c.want {
				t.Errorf("%q allowed, %s: %s", c.allowed, fmt.Sprint(c.host, path), resp.Status)
			}
		}
	}
}
