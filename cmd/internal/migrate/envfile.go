package migrate

import (
	"strings"
)

var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", `$`, `\$`)

// Assignment turns NAME=VALUE into a line that systemd's EnvironmentFile= and a shell read alike.
func Assignment(entry string) string {
	name, value, _ := strings.Cut(entry, "=")
	special := func(r rune) bool {
		return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' ||
			strings.ContainsRune("-_./:=,@%+", r))
	}
	if strings.ContainsFunc(value, special) {
		value = `"` + escapes.Replace(value) + `"`
	}
	return name + "=" + value + "\n"
}
