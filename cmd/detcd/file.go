package main

import (
	"errors"
	"fmt"
	"os"
	"sort"
	"strings"
	"time"

	"go.yaml.in/yaml/v2"
)

// sections are the nested parts of the configuration file: key of the section, key within, flag that it stands for.
// An inner key that is not listed stands for prefix + key. A dot stands for a section within a section.
var sections = map[string]struct {
	prefix string
	keys   map[string]string
}{
	"client-transport-security": {"", map[string]string{
		"allowed-hostname": "client-cert-allowed-hostname",
	}},
	"peer-transport-security": {"peer-", map[string]string{
		"allowed-cn":       "peer-cert-allowed-cn",
		"allowed-hostname": "peer-cert-allowed-hostname",
	}},
	"socket-options": {"socket-", nil},
	"discovery-config": {"discovery-", map[string]string{
		"client.endpoints":                       "discovery-endpoints",
		"client.dial-timeout":                    "discovery-dial-timeout",
		"client.request-timeout":                 "discovery-request-timeout",
		"client.keepalive-time":                  "discovery-keepalive-time",
		"client.keepalive-timeout":               "discovery-keepalive-timeout",
		"client.secure.insecure-transport":       "discovery-insecure-transport",
		"client.secure.insecure-skip-tls-verify": "discovery-insecure-skip-tls-verify",
		"client.secure.cert":                     "discovery-cert",
		"client.secure.key":                      "discovery-key",
		"client.secure.cacert":                   "discovery-cacert",
		"client.auth.username":                   "discovery-user",
		"client.auth.password":                   "discovery-password",
	}},
}

// flagForKey is the flag that a key in a section stands for. There may be none of that name.
func flagForKey(section, key string) string {
	if flag, ok := sections[section].keys[key]; ok {
		return flag
	}
	return sections[section].prefix + key
}

// requiredSection says which section a flag belongs to that is no key of its own in etcd's files. There such a key is unknown, and does nothing.
func requiredSection(name string) (section string, ok bool) {
	switch {
	case strings.HasPrefix(name, "socket-"):
		return "socket-options", true
	case strings.HasPrefix(name, "discovery-") && !strings.HasPrefix(name, "discovery-srv"):
		return "discovery-config", true
	case name == "peer-skip-client-san-verification":
		return "peer-transport-security", true
	}
	base, peer := strings.CutPrefix(name, "peer-")
	switch base {
	case "cert-file", "key-file", "client-cert-auth", "client-cert-file", "client-key-file", "client-crl-file", "crl-file", "client-cert-allowed-hostname",
		"cert-allowed-cn", "cert-allowed-hostname", "trusted-ca-file", "auto-tls":
		if peer {
			return "peer-transport-security", true
		}
		return "client-transport-security", true
	}
	return "", false
}

// parseFile reads a configuration file in YAML. It replaces what flags and environment said. Keys that stand for no flag
// are tolerated, as etcd does; they are returned as warnings.
func (o options) parseFile(path string) (warnings []string, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var keys map[string]any
	if err := yaml.Unmarshal(data, &keys); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err := o.checkHiddenKeys(data, keys); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, opt := range o {
		*opt = option{spec: opt.spec, value: opt.def}
	}
	for _, key := range sortedKeys(keys) {
		if _, nested := sections[key]; !nested {
			if section, ok := requiredSection(key); ok {
				warnings = append(warnings, fmt.Sprintf("unknown key in %s: %s (it belongs in "+
					"the section %s)", path, key, section))
				continue
			}
			w, err := o.setFromFile(path, key, key, keys[key])
			if err != nil {
				return warnings, err
			}
			warnings = append(warnings, w...)
			continue
		}
		inner, ok := keys[key].(map[any]any)
		if !ok {
			if keys[key] == nil {
				continue
			}
			return warnings, fmt.Errorf("%s: invalid %s", path, key)
		}
		flat := map[string]any{}
		flatten(flat, "", inner)
		for _, k := range sortedKeys(flat) {
			w, err := o.setFromFile(path, key+": "+k, flagForKey(key, k), flat[k])
			if err != nil {
				return warnings, err
			}
			warnings = append(warnings, w...)
		}
	}
	return warnings, nil
}

// flatten adds the values of a section, those of sections within it, too.
func flatten(dst map[string]any, prefix string, section map[any]any) {
	for k, v := range section {
		key := prefix + fmt.Sprint(k)
		if inner, ok := v.(map[any]any); ok {
			flatten(dst, key+".", inner)
			continue
		}
		dst[key] = v
	}
}

// setFromFile sets one flag from a value in a file; key is how the file calls it.
func (o options) setFromFile(path, key, name string, value any) (warnings []string, err error) {
	opt, ok := o[name]
	if !ok || name == "version" || name == "config-file" {
		return []string{fmt.Sprintf("unknown key in %s: %s", path, key)},
			wrapKeyError(path, key, checkMisspelledKey(name))
	}
	if opt.protectsData() && (value == nil || value == "") {
		return nil, wrapKeyError(path, key, opt.assign("", fromFile)) // for validateDetcdFlags to refuse
	}
	if opt.isDetcdSpecific() && (value == false || value == 0 && opt.meansOff("0")) {
		value = "off" // YAML reads a bare off as false
	}
	if value == nil {
		return nil, nil // a key without a value keeps the default
	}
	if items, ok := value.([]any); ok {
		return nil, wrapKeyError(path, key, opt.assignList(items))
	}
	text, err := fileValue(opt.kind, value)
	switch {
	case err != nil:
		return nil, wrapKeyError(path, key, err)
	case text == "" && opt.kind != kindString: // where it means "not set"
		return nil, nil
	case opt.kind == kindV2: // deprecated; stock looks at its value on the command line only
		opt.value, opt.source = text, fromFile
		return nil, nil
	}
	if err := opt.assign(text, fromFile); err != nil {
		return nil, fmt.Errorf("%s: invalid value %q for %s: %w", path, text, key, err)
	}
	return nil, nil
}

func wrapKeyError(path, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %s: %w", path, key, err)
}

// assignList sets a flag from a list in a file. Its words are kept as they are, commas in them, too.
func (o *option) assignList(list []any) error {
	if o.kind != kindList && o.kind != kindURLs {
		return errors.New("expected a single value, not a list")
	}
	items := make([]string, len(list))
	for i, v := range list {
		text, err := stringValue(v)
		if err != nil {
			return err
		}
		items[i] = text
	}
	if err := o.assign(strings.Join(items, ","), fromFile); err != nil {
		return err
	}
	if !o.off {
		o.items = items
	}
	return nil
}

// isNumericOrBool tells the kinds whose value is a number, a truth value or a time.
func (k kind) isNumericOrBool() bool {
	switch k {
	case kindBool, kindUint, kindUint32, kindInt, kindDuration, kindPeriod, kindSize, kindBytes:
		return true
	}
	return false
}

// fileValue renders a YAML value as a flag's.
func fileValue(k kind, value any) (string, error) {
	if k == kindAny {
		return fmt.Sprint(value), nil
	}
	if !k.isNumericOrBool() {
		return stringValue(value)
	}
	switch v := value.(type) {
	case float64:
		if n := int64(v); float64(n) == v { // 1e3 is a way to write a number
			return fileValue(k, n)
		}
	case int:
		return fileValue(k, int64(v))
	case int64:
		// In etcd's files a number is nanoseconds. For detcd's own settings that is credible only
		// if it makes whole seconds: 30 or 86400000 was meant in another unit, and is refused.
		if k == kindDuration || k == kindPeriod && time.Duration(v)%time.Second == 0 {
			return time.Duration(v).String(), nil
		}
	case map[any]any:
		return "", errors.New("expected a single value, not a section")
	}
	return fmt.Sprint(value), nil
}

// stringValue takes text only. YAML reads on, 007 and 1e3 as something else, and what was written is lost: a name or a token would not be the one
// that was meant. Stock etcd refuses them, too.
func stringValue(value any) (string, error) {
	text, ok := value.(string)
	if !ok {
		return "", fmt.Errorf("expected a string, but YAML parses the value as %v; put it in "+
			"quotes", value)
	}
	return text, nil
}

func sortedKeys(m map[string]any) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	return keys
}
