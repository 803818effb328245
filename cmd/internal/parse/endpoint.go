package parse

import "strings"

// Endpoint converts a value of --endpoints into a URL. As in etcdctl, HOST:PORT means TLS if the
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
