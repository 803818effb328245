package show

import "testing"

func TestRoleCan(t *testing.T) {
	app := Keys{[]byte("app/"), []byte("app0")}
	partly := Can{
		User: "alice", Permission: "write", Keys: Keys{[]byte("a"), []byte{0}}, Grants: []Grant{{"writer", app}},
		Missing: []Keys{{[]byte("a"), []byte("app/")}, {[]byte("app0"), []byte{0}}}, OtherRoles: []string{"admin"}, AuthOff: true,
	}
	for _, c := range []struct {
		can  Can
		o    Options
		want string
	}{
		{partly, Options{Format: "simple"}, `no: alice may not write [a, <open ended>
	role writer: [app/, app0) (prefix app/)
	missing: [a, app/)
	missing: [app0, <open ended>
	role admin grants the missing permissions, but alice does not have that role
Authentication is disabled, so permissions are not enforced.
`},
		{partly, Options{Format: "json"}, `{"user":"alice","permission":"write","key":"YQ==","range_end":"AA==","allowed":false,` +
			`"grants":[{"role":"writer","key":"YXBwLw==","range_end":"YXBwMA=="}],` +
			`"missing":[{"key":"YQ==","range_end":"YXBwLw=="},{"key":"YXBwMA==","range_end":"AA=="}],"other_roles":["admin"],"auth_off":true}` + "\n"},
		{partly, Options{Format: "fields"}, `"User" : "alice"
"Permission" : "write"
"Key" : "a"
"RangeEnd" : "\x00"
"Allowed" : false
"GrantRole" : "writer"
"Key" : "app/"
"RangeEnd" : "app0"
"Missing" : true
"Key" : "a"
"RangeEnd" : "app/"
"Missing" : true
"Key" : "app0"
"RangeEnd" : "\x00"
"OtherRole" : "admin"
"AuthOff" : true
`},
		{
			Can{User: "root", Permission: "read", Keys: Keys{Key: []byte("a\x00")}, Allowed: true, Grants: []Grant{{"root", Keys{nil, []byte{0}}}}}, Options{Format: "simple"},
			"yes: root may read \"a\\x00\"\n\trole root: all keys\n",
		},
		{
			Can{User: "bob", Permission: "read", Keys: Keys{Key: []byte("a")}, Missing: []Keys{{Key: []byte("a")}}}, Options{Format: "simple", Hex: true},
			"no: bob may not read \\x61\n\tmissing: \\x61\n",
		},
	} {
		if got := shown(t, RoleCan(c.can), c.o); got != c.want {
			t.Errorf("%+v:\n%s", c.o, got)
		}
	}
}
