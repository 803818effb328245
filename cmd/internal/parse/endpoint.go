package parse

import "strings"

// Endpoint turns what etcdctl's --endpoints takes into a URL. As there, HOST:PORT means TLS if the
// client has certificates (secure). The code that dials the URL validates it.
func Endpoint(text string, secure bool) string {
	text = strings.TrimSuffix(strings.TrimSpace(text), "/")
	scheme, rest, _ := strings.Cut(text, ":")
	unix := scheme == "unix" || scheme == "unixs"
	switch {
	case unix && strings.HasPrefix(rest, "/"):
		return text
	case unix:
		return scheme + "://" + rest
	case strings.HasPrefix(rest, "//"):
		return text
	case secure:
		return "https://" + text
	}
	return "http://" + text
}
