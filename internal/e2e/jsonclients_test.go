package e2e

import (
	"context"
	"net"
	"os/exec"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
)

// The gateway refuses unknown fields, which etcd ignores. Real clients must not notice.
func TestJSONClients_WorkAsWithStockEtcd(t *testing.T) {
	suite.Long(t, suite.RealTime)
	t.Parallel()
	for name, binary := range map[string]string{"detcd": serverBinary, "etcd": stockServer(t)} {
		t.Run(name, func(t *testing.T) {
			m := newCluster(t, 1, "--bcrypt-cost=4").members[0]
			m.runBuild(binary)
			m.start()
			m.awaitServing()
			t.Run("cjson", func(t *testing.T) { runLua(t, "testdata/cjson-client.lua", m) })
			t.Run("etcd3gw", func(t *testing.T) {
				runPython(t, pythonWith(t, "etcd3gw"), "python3-etcd3gw.py", m, "/v3/")
			})
			t.Run("tooz", func(t *testing.T) {
				runPython(t, pythonWith(t, "tooz", "etcd3gw"), "tooz-groups.py", m)
			})
			t.Run("Patroni", func(t *testing.T) {
				python := pythonWith(t, "patroni.dcs.etcd3")
				runPython(t, python, "patroni-dcs.py", m)
				enableAuth(t, newClient(t, m), aliceLogin.Password)
				runPython(t, python, "patroni-dcs.py", m, rootLogin.Username, rootLogin.Password)
			})
		})
	}
}

func needLua(t *testing.T) {
	t.Helper()
	if err := exec.Command("luajit", "-e", `require("cjson")`).Run(); err != nil {
		t.Skipf("needs LuaJIT with cjson (Debian: luajit, lua-cjson): %v", err)
	}
}

func runLua(t *testing.T, program string, m *member) {
	t.Helper()
	needLua(t)
	host, port, err := net.SplitHostPort(m.client)
	noError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), suite.Timeout())
	defer cancel()
	cmd := exec.CommandContext(ctx, "luajit", program, host, port)
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != "ok\n" {
		t.Errorf("%s: %v\n%s", program, err, out)
	}
}
