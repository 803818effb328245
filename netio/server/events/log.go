package events

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"go.uber.org/zap/zapcore"

	"github.com/detcd/detcd/netio/clusterhealth"
	"github.com/detcd/detcd/node/inspectpb"
	"github.com/detcd/detcd/node/port"
)

// logCore turns lines of the server log into events. No rule needs the fields of With.
type logCore struct {
	zapcore.LevelEnabler
	list *List
}

// Core returns a destination for the server log.
func (l *List) Core() zapcore.Core { return logCore{zapcore.InfoLevel, l} }

// ruleOf returns the rule of a line, if it is an event.
func ruleOf(line zapcore.Entry) (_ rule, found bool) {
	i := slices.IndexFunc(rules, func(r rule) bool {
		return strings.HasPrefix(line.Message, r.prefix)
	})
	switch {
	case i >= 0:
		return rules[i], true
	case line.Level >= zapcore.ErrorLevel:
		return errorRule(line.Message), true
	}
	return rule{}, false
}

// errorRule records an error by its message, so that none depends on an entry in rules. Messages
// are constants, which TestLines_MessagesAreFixed enforces.
func errorRule(message string) rule {
	return rule{kind: "error", text: message + "<error><member>"}
}

// With implements zapcore.Core.
func (c logCore) With([]zapcore.Field) zapcore.Core { return c }

// Sync implements zapcore.Core.
func (c logCore) Sync() error { return nil }

// Check implements zapcore.Core.
func (c logCore) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if _, found := ruleOf(e); found && c.Enabled(e.Level) {
		return checked.AddCore(e, c)
	}
	return checked
}

var placeholder = regexp.MustCompile(`<[a-z-]+>`)

// Write implements zapcore.Core.
func (c logCore) Write(line zapcore.Entry, fields []zapcore.Field) error {
	r, found := ruleOf(line)
	if !found {
		return nil
	}
	encoded := zapcore.NewMapObjectEncoder()
	for _, f := range fields {
		f.AddTo(encoded)
	}
	text := placeholder.ReplaceAllStringFunc(r.text, func(key string) string {
		key = strings.Trim(key, "<>")
		return field(key, encoded.Fields[key])
	})
	problem := line.Level >= zapcore.WarnLevel
	event := &inspectpb.Event{Kind: r.kind, Text: text, Problem: problem}

	l := c.list
	l.mu.Lock()
	defer l.mu.Unlock()
	switch r.kind {
	case kindReason:
		l.election.explain(reason{text, rankOwnReason, problem})
		return nil
	case kindExited:
		l.election.explain(reason{text, rankExited, true})
		return nil
	case "peer":
		l.unreachable[fmt.Sprint(encoded.Fields["remote-peer-id"])] = true
	case kindReached:
		peer := fmt.Sprint(encoded.Fields["remote-peer-id"])
		if !l.unreachable[peer] {
			return nil // the first connection, or a second one
		}
		delete(l.unreachable, peer)
		event.Kind = "peer"
		event.Problem = false
	case kindJoined:
		l.joined = true
		return nil
	case "member", "format":
		if !l.joined {
			return nil // the change is old
		}
		if !strings.HasPrefix(line.Message, "updated") {
			event.Key = text // it happens once, but a lagging member applies it late
		}
		removed, _ := encoded.Fields["removed-remote-peer-id"].(string)
		if id, err := strconv.ParseUint(removed, 16, 64); err == nil && l.MemberName != nil {
			event.Key = clusterhealth.RemovalKey(text, l.MemberName(port.MemberID(id)))
		}
	}
	l.add(event)
	return nil
}

// field formats a field for a text. Rules name only errors, and fields that the program words.
func field(key string, value any) string {
	text, isString := value.(string)
	switch {
	case key == "error":
		return errorClass(text)
	case key == "quota":
		bytes, _ := value.(int64)
		return humanize.Bytes(uint64(bytes))
	case key == "short-of":
		resource, _, _ := strings.Cut(text, ":") // the rest may name directories
		return cmp.Or(resources[resource], "memory or disk space")
	case key == "member":
		if _, err := strconv.ParseUint(text, 16, 64); err != nil {
			return "" // most errors concern no other member
		}
		return " (member {" + text + "})"
	case isString && (key == "to" || strings.HasSuffix(key, "-id")):
		return "{" + text + "}"
	}
	return fmt.Sprint(value)
}

// resources maps the first word of a shortage's description to the words for it.
var resources = map[string]string{"memory": "memory", "disk": "disk space"}

// errorClasses pairs a part of an error's text with the words for it. The text itself may name
// files, hosts or users.
var errorClasses = [][2]string{
	{"private key does not match", "the key does not match the certificate"},
	{"failed to find", "a file has no certificate or key"},
	{"no such file", "a file is missing"},
	{"permission denied", "permission denied"},
	{"AccessDenied", "access denied"},
	{"no space left", "the disk is full"},
	{"has no space for", "the member is stopping, or the backup kept too many compacted revisions"},
	{"x509:", "a certificate is invalid"},
	{"tls:", "TLS error"},
	{"connection refused", "connection refused, so no process listens there"},
	{"no route to host", "no route to the host"},
	{"network is unreachable", "no route to the host"},
	{"no such host", "the host name does not resolve"},
	{"timeout", "no response"},
	{"deadline exceeded", "no response"},
	{"no answer", "no response"},
	{"no data received", "no response"},
	{"connection reset", "the other side closed the connection"},
	{"closed by peer", "the other side closed the connection"},
	{"broken pipe", "the other side closed the connection"},
	{"EOF", "the other side closed the connection"},
}

// errorClass returns a suffix for a text, or "" for an unknown error.
func errorClass(text string) string {
	for _, class := range errorClasses {
		if strings.Contains(text, class[0]) {
			return ": " + class[1]
		}
	}
	return ""
}
