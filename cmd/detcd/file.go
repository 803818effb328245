package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"sort"
	"strings"
	"time"

	"go.yaml.in/yaml/v2"
)

// sections maps the configuration file's sections and their keys to flags. An unlisted key maps to
// prefix + key. A dot separates nested sections.
var sections = map[string]struct {
	prefix string
	keys   map[string]string
}{
	"client-transport-security": {"", map[string]string{
		"allowed-cn":       "client-cert-allowed-cn",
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

// flagForKey returns the flag name for a key in a section. The flag may not exist.
func flagForKey(section, key string) string {
	if flag, ok := sections[section].keys[key]; ok {
		return flag
	}
	return sections[section].prefix + key
}

// placeInFile returns the section and the key of a flag in etcd's files. The section may be empty.
func placeInFile(name string) (section, key string) {
	for section, s := range sections {
		for key, flag := range s.keys {
			if flag == name {
				return section, key
			}
		}
	}
	section, _ = requiredSection(name)
	return section, strings.TrimPrefix(name, sections[section].prefix)
}

// requiredSection returns the section of a flag that etcd's files do not accept at the top level.
// There, such a key is unknown and has no effect.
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

// maxFileBytes bounds a configuration file. etcd's sample, with all its comments, has 4 KiB.
const maxFileBytes = 1 << 20

// readConfigFile returns a YAML file's text and top-level keys.
func readConfigFile(path string) (data []byte, keys map[string]any, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	data, err = io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err != nil {
		return nil, nil, err
	}
	if len(data) > maxFileBytes {
		return nil, nil, fmt.Errorf("%s is larger than 1 MiB: check that it is the configuration "+
			"file", path)
	}
	if err := yaml.Unmarshal(data, &keys); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, keys, nil
}

// tlsKey matches the top-level keys of a file whose case is ignored. etcd ignores that of all keys,
// but another one, such as Data-Dir, must not begin to apply to a running installation.
var tlsKey = regexp.MustCompile(
	`(?i)^((client|peer)-transport-security|tls-(min|max)-version|cipher-suites)$`)

// parseFile reads a YAML configuration file, which replaces the flags and environment. Unknown keys
// are returned as warnings, unless checkIgnoredKeys refuses them.
func (o options) parseFile(path string) (warnings []string, err error) {
	data, written, err := readConfigFile(path)
	if err != nil {
		return nil, err
	}
	keys := map[string]any{}
	for _, key := range sortedKeys(written) {
		if tlsKey.MatchString(key) {
			keys[strings.ToLower(key)] = written[key]
		} else {
			keys[key] = written[key]
		}
	}
	warnings, err = o.setFromKeys(path, keys)
	if err != nil {
		return warnings, err
	}
	if err := o.checkIgnoredKeys(data, true); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return warnings, nil
}

// setFromKeys replaces all settings by a file's top-level keys.
func (o options) setFromKeys(path string, keys map[string]any) (warnings []string, err error) {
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
			name := flagForKey(key, k)
			if tlsKey.MatchString(key) {
				name = flagForKey(key, strings.ToLower(k))
			}
			w, err := o.setFromFile(path, key+": "+k, name, flat[k])
			if err != nil {
				return warnings, err
			}
			warnings = append(warnings, w...)
		}
	}
	return warnings, nil
}

// flatten adds the values of a section and its nested sections to dst. It goes only as deep as
// the known keys do, as the names of all levels would take quadratic memory.
func flatten(dst map[string]any, prefix string, section map[any]any) {
	for k, v := range section {
		key := prefix + fmt.Sprint(k)
		if inner, ok := v.(map[any]any); ok && strings.Count(key, ".") < 2 {
			flatten(dst, key+".", inner)
			continue
		}
		dst[key] = v
	}
}

// setFromFile sets the flag name from a file's value. key is its name in the file.
func (o options) setFromFile(path, key, name string, value any) (warnings []string, err error) {
	opt, ok := o[name]
	if !ok || name == "version" || name == "config-file" {
		return []string{fmt.Sprintf("unknown key in %s: %s", path, key)}, nil
	}
	if name == "client-cert-allowed-cn" && key != name {
		// This is etcd's key allowed-cn, for which off is a name, and no value is no restriction.
		asInEtcd := *opt.spec
		asInEtcd.group = groupSecurity
		opt.spec = &asInEtcd
	}
	if opt.needsValue() && (value == nil || value == "") {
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
	case text == "" && opt.kind != kindString: // for these kinds "" means unset
		return nil, nil
	case opt.kind == kindV2: // deprecated; etcd validates it only on the command line
		opt.value = text
		opt.source = fromFile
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

// assignList sets a flag from a list in a file. Items are kept verbatim, including commas.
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

// isNumericOrBool reports whether values of kind k are numbers, booleans or durations.
func (k kind) isNumericOrBool() bool {
	switch k {
	case kindBool, kindUint, kindUint32, kindInt, kindDuration, kindPeriod, kindSize, kindBytes:
		return true
	}
	return false
}

// fileValue converts a YAML value to a flag value.
func fileValue(k kind, value any) (string, error) {
	if k == kindAny {
		return fmt.Sprint(value), nil
	}
	if !k.isNumericOrBool() {
		return stringValue(value)
	}
	switch v := value.(type) {
	case float64:
		if n := int64(v); float64(n) == v { // such as 1e3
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

// stringValue accepts only strings, as etcd does. YAML parses on, 007 and 1e3 as other types and
// loses their spelling, which would change a name or a token.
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
