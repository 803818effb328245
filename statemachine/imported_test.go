package statemachine

import (
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
)

// An imported state judges requests at once: the rest of etcd's log is applied to it.
func TestImporter_RolesGrantAtOnce(t *testing.T) {
	may := &authpb.Permission{PermType: authpb.READ, Key: []byte("app/"), RangeEnd: []byte("app0")}
	im, err := NewImporter(Imported{Revision: 1, Compacted: -1, Auth: ImportedAuth{
		Enabled: true, Revision: 5, TokenKey: []byte("key"),
		Users: []*authpb.User{
			{Name: []byte(RootName), Roles: []string{RootName}},
			{Name: []byte("ann"), Roles: []string{"app"}},
		},
		Roles: []*authpb.Role{{Name: []byte("app"), KeyPermission: []*authpb.Permission{may}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	m, err := im.Build()
	if err != nil {
		t.Fatal(err)
	}
	ann := m.Published().Access(Caller{User: "ann", AuthRevision: 5})
	for key, allowed := range map[string]bool{"app/k": true, "other": false} {
		if err := ann.Read([]byte(key), nil); (err == nil) != allowed {
			t.Errorf("to read %s: error %v", key, err)
		}
	}
}
