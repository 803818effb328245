package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v2"

	"github.com/detcd/detcd/internal/shellword"
	"github.com/detcd/detcd/internal/testutil/suite"
)

// described is a member as a file in deploy/ describes it: what it is told, and the name under which the others reach it.
type described struct {
	host      string
	arguments []string
	variables map[string]string
}

// The members of compose.yaml find and trust each other, with the certificates that the commands
// in its header create.
func TestDeploy_Compose(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash", "unshare", "mount")
	var composition struct {
		Services map[string]struct{ Environment map[string]string }
	}
	parseDeployed(t, "compose/compose.yaml", 0, &composition)
	var members []described
	for name, s := range composition.Services {
		for variable, value := range s.Environment {
			s.Environment[variable] = strings.NewReplacer("/tls/", "tls/members/"+name+"/",
				"/client/", "tls/clients/client/", "/var/lib/etcd/", name+"-").Replace(value)
		}
		members = append(members, described{host: name, variables: s.Environment})
	}
	text, err := os.ReadFile("../../deploy/compose/compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	header := ""
	for line := range strings.Lines(string(text)) {
		if command, ok := strings.CutPrefix(line, "#   "); ok {
			header += command
		}
	}
	before, after, _ := strings.Cut(header, "docker compose up -d\n")
	settings, _, _ := strings.Cut(after, "\n")
	// `make packages-test` runs them with the real docker.
	docker := fmt.Sprintf("docker() { until [ $1 = detcdutl ]; do shift; done; shift; %s \"$@\"; }\n",
		shellword.Quote(ownUtl(t)))
	check := `[ $ETCDCTL_ENDPOINTS = https://localhost:12379,https://localhost:22379,https://localhost:32379 ]`
	healthCheck := "env"
	for variable, value := range composition.Services["m1"].Environment {
		if strings.HasPrefix(variable, "ETCDCTL_") && variable != "ETCDCTL_ENDPOINTS" {
			healthCheck += " " + variable + "=" + value
		}
	}
	// The health check must also pass after a renewal, and with authentication.
	runDeployed(t, members, docker+before, settings+"\n"+check, "https", before+`
[ -z "$(find tls/members/* tls/clients/client ! -perm -o=r)" ]
[ -z "$(find tls/* -maxdepth 0 -perm /go=rwx)" ]
detcdctl user add root:secret
detcdctl user grant-role root root
detcdctl auth enable
`+healthCheck+" detcdctl endpoint health")
}

// Those of the StatefulSet find each other, and answer its probes.
func TestDeploy_Kubernetes(t *testing.T) {
	suite.Long(t, suite.RealTime)
	ownFiles(t)
	t.Parallel()
	needsNetworkOfItsOwn(t, "bash", "curl", "unshare", "mount")
	type probe struct {
		HTTPGet struct{ Path string } `yaml:"httpGet"`
	}
	var set struct {
		Kind string
		Spec struct {
			Replicas int
			Template struct {
				Spec struct {
					Containers []struct {
						Args      []string
						Startup   probe `yaml:"startupProbe"`
						Liveness  probe `yaml:"livenessProbe"`
						Readiness probe `yaml:"readinessProbe"`
					}
				}
			}
		}
	}
	parseDeployed(t, "kubernetes/detcd.yaml", 3, &set)
	if set.Kind != "StatefulSet" {
		t.Fatalf("the last object is a %s", set.Kind)
	}
	container := set.Spec.Template.Spec.Containers[0]
	var members []described
	probes := ""
	for i := range set.Spec.Replicas {
		name := fmt.Sprintf("detcd-%d", i)
		m := described{host: name + ".detcd.somewhere.svc"}
		for _, a := range container.Args {
			m.arguments = append(m.arguments, strings.NewReplacer("$(POD_NAME)", name, "$(POD_NAMESPACE)", "somewhere", "/var/lib/detcd/", name+"-").Replace(a))
		}
		members = append(members, m)
		for _, p := range []probe{container.Startup, container.Liveness, container.Readiness} {
			probes += fmt.Sprintf("until curl -sf http://%s:2381%s; do sleep 1; done\n", m.host, p.HTTPGet.Path)
		}
	}
	runDeployed(t, members, "", "", "http", probes)
}

// parseDeployed reads one object of a file in deploy/.
func parseDeployed(t *testing.T, name string, document int, into any) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal([]byte(strings.Split(string(text), "\n---\n")[document]), into); err != nil {
		t.Fatal(err)
	}
}

// command starts the member, for a shell. It listens at that address in place of all.
func (m described) command(address string) (command string) {
	words := []string{"env", "-i"}
	for variable, value := range m.variables {
		words = append(words, variable+"="+value)
	}
	slices.Sort(words[2:])
	for _, w := range append(append(words, serverBinary), m.arguments...) {
		command += "'" + strings.ReplaceAll(w, "0.0.0.0", address) + "' "
	}
	return command
}

// runDeployed starts the members in one network, each at an address of its own, and waits until all serve. It runs the commands before that, between, and after.
func runDeployed(t *testing.T, members []described, before, between, scheme, after string) {
	t.Helper()
	if len(members) != 3 {
		t.Fatalf("%d members", len(members))
	}
	starts := ""
	var endpoints []string
	for i, m := range members {
		starts += m.start(i)
		endpoints = append(endpoints, scheme+"://"+m.host+":2379")
	}
	runAmong(t, members, fmt.Sprintf(`%s%s%s
export ETCDCTL_ENDPOINTS=%s
until detcdctl endpoint health; do sleep 1; done
detcdctl put k v
%s`, before, starts, between, strings.Join(endpoints, ","), after))
}

// start returns the commands that start member i in the background, as process $pid<i>.
func (m described) start(i int) string {
	command := m.command(fmt.Sprintf("127.0.1.%d", i+1))
	return fmt.Sprintf(": > %[1]d.log\n%[2]s2>> %[1]d.log &\npid%[1]d=$!\n", i, command)
}

// runAmong runs commands in a private network, in which the members' host names resolve.
func runAmong(t *testing.T, members []described, commands string) {
	t.Helper()
	hosts := "127.0.0.1 localhost\n"
	for i, m := range members {
		hosts += fmt.Sprintf("127.0.1.%d %s\n", i+1, m.host)
	}
	// The names are known in a file that only these processes see in place of /etc/hosts.
	script := fmt.Sprintf(`set -e
if [ -z "$MOUNTED" ]; then MOUNTED=1 exec unshare --mount --propagation private bash "$0"; fi
cd "$DIR"
trap 'kill $(jobs -p); wait; tail -n 5 *.log' EXIT
cat > hosts <<'END'
%sEND
mount --bind hosts /etc/hosts
%s`, hosts, commands)
	file := filepath.Join(t.TempDir(), "members.sh")
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	runInNetworkOfItsOwn(t, file, "", []string{
		"PATH=" + filepath.Dir(ourEtcdctl(t)) + ":/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin",
		"ETCDCTL_COMMAND_TIMEOUT=60s",
		"ETCDCTL_DIAL_TIMEOUT=20s", // it bounds the login, whose bcrypt is slow on a busy machine
	})
}
