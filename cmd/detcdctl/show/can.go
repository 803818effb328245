package show

import (
	"github.com/detcd/detcd/cmd/detcdctl/request"
)

// Keys is a permission's key range. An empty RangeEnd selects the single key, and "\x00" means no
// upper bound.
type Keys struct {
	Key      []byte `json:"key"`
	RangeEnd []byte `json:"range_end,omitempty"`
}

// Grant is a range that a role permits.
type Grant struct {
	Role string `json:"role"`
	Keys
}

// Can is the result of a permission check: whether User may read or write all of Keys.
type Can struct {
	User       string `json:"user"`
	Permission string `json:"permission"` // read or write
	Keys
	Allowed    bool     `json:"allowed"`
	Grants     []Grant  `json:"grants,omitempty"`      // the user's permissions that overlap Keys
	Missing    []Keys   `json:"missing,omitempty"`     // parts of Keys that no role grants
	OtherRoles []string `json:"other_roles,omitempty"` // roles that grant all of Missing
	// AuthOff is set if authentication is disabled, so that no permission is enforced.
	AuthOff bool `json:"auth_off,omitempty"`
}

// RoleCan shows a permission check. etcdctl has no such command.
func RoleCan(c Can) Printable {
	return Printable{
		value:  c,
		simple: c.simple,
		fields: func(w *fieldsWriter) {
			w.quoted("User", []byte(c.User))
			w.quoted("Permission", []byte(c.Permission))
			w.keys(c.Keys)
			w.value("Allowed", c.Allowed)
			for _, g := range c.Grants {
				w.quoted("GrantRole", []byte(g.Role))
				w.keys(g.Keys)
			}
			for _, m := range c.Missing {
				w.value("Missing", true)
				w.keys(m)
			}
			for _, role := range c.OtherRoles {
				w.quoted("OtherRole", []byte(role))
			}
			w.value("AuthOff", c.AuthOff)
		},
	}
}

func (c Can) simple(w *simpleWriter) {
	user := Plain(c.User)
	if c.Allowed {
		w.printf("yes: %s may %s %s\n", user, c.Permission, w.formatKeys(c.Keys))
	} else {
		w.printf("no: %s may not %s %s\n", user, c.Permission, w.formatKeys(c.Keys))
	}
	for _, g := range c.Grants {
		w.printf("\trole %s: %s\n", Plain(g.Role), w.formatKeys(g.Keys))
	}
	for _, m := range c.Missing {
		w.printf("\tmissing: %s\n", w.formatKeys(m))
	}
	for _, role := range c.OtherRoles {
		w.printf("\trole %s grants the missing permissions, but %s does not have that role\n", Plain(role), user)
	}
	if c.AuthOff {
		w.line("Authentication is disabled, so permissions are not enforced.")
	}
}

// formatKeys formats a range for display.
func (w *simpleWriter) formatKeys(k Keys) string {
	key, end := w.plain(k.Key), w.plain(k.RangeEnd)
	switch {
	case len(k.RangeEnd) == 0:
		return key
	case string(k.RangeEnd) == "\x00" && (len(k.Key) == 0 || string(k.Key) == "\x00"):
		return "all keys"
	case string(k.RangeEnd) == "\x00":
		return formatRange(key, "\x00")
	case request.PrefixEnd(string(k.Key)) == string(k.RangeEnd):
		return formatRange(key, end) + " (prefix " + key + ")"
	}
	return formatRange(key, end)
}

func (w *fieldsWriter) keys(k Keys) {
	w.quoted("Key", k.Key)
	w.quoted("RangeEnd", k.RangeEnd)
}
