package runbook

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v2"
)

// Layout is where a unit has its settings. Tests use Service.Set for all of them.
type Layout string

// The layouts that etcd is found in. Only the first reads /etc/default.
const (
	Debian Layout = "debian"
	// Flags are in the unit, except that a drop-in sets the variables for client authentication.
	Flags Layout = "flags"
	// ConfigFile has a leftover variable beside it, which etcd ignores.
	ConfigFile Layout = "config-file"
)

// SetLayout must precede the first Set.
func (se *Service) SetLayout(l Layout) { se.layout = l }

// settingsFile is where Set writes.
func (se *Service) settingsFile() string {
	if se.layout == Debian {
		return "/etc/default/" + se.unit
	}
	return "/settings-of-" + se.unit
}

// invocation returns the arguments and variables that give the process its settings.
func (se *Service) invocation() (args, environ []string, err error) {
	if se.layout == Debian {
		return strings.Fields(se.Get("DAEMON_ARGS")), se.settings(), nil
	}
	sections := map[string]map[string]any{"": {}, "client": {}, "peer": {}}
	for _, setting := range se.settings() {
		variable, value, _ := strings.Cut(setting, "=")
		name := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "ETCD_"), "_", "-"))
		key, isPeer := strings.CutPrefix(name, "peer-")
		isAuth := key == "client-cert-auth" || key == "trusted-ca-file"
		if isAuth {
			environ = append(environ, setting)
		} else {
			args = append(args, "--"+name+"="+value)
		}
		switch {
		case isPeer:
			sections["peer"][key] = yamlValue(value)
		case isAuth || slices.Contains([]string{"cert-file", "key-file"}, key):
			sections["client"][key] = yamlValue(value)
		default:
			sections[""][key] = yamlValue(value)
		}
	}
	if se.layout == Flags {
		return args, environ, nil
	}
	sections[""]["client-transport-security"] = sections["client"]
	sections[""]["peer-transport-security"] = sections["peer"]
	path := se.Machine.Path("/etc/" + se.unit + ".yaml")
	text, err := yaml.Marshal(sections[""])
	if err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	return nil, []string{"ETCD_CONFIG_FILE=" + path, "ETCD_MAX_TXN_OPS=1"}, err
}

func yamlValue(text string) any {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	if text == "true" || text == "false" {
		return text == "true"
	}
	return text
}
