package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/url"
	"reflect"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/netio/config"
)

// support describes how detcd handles a flag.
type support uint8

const (
	// supported flags work as documented.
	supported support = iota
	// noEffect flags configure something that detcd lacks. They are accepted with a warning that
	// gives the reason.
	noEffect
	// unsupported flags request behavior that users would rely on, but that detcd lacks. Any value
	// but the default is a startup error.
	unsupported
)

// kind is the type of a flag's value.
type kind uint8

const (
	kindString kind = iota
	kindBool        // the value may be omitted
	kindUint        // up to 64 bits
	kindUint32
	kindInt
	kindDuration // Go's notation; in a file also nanoseconds
	kindPeriod   // see parse.Duration
	kindSize     // see parse.Size
	kindBytes    // see parse.Bytes
	kindURLs     // comma-separated, deduplicated
	kindList     // comma-separated
	kindState    // new or existing
	kindFallback // exit or proxy
	kindV2       // phases of the v2 store's removal
	kindGates    // feature gates: Name=true|false,...
	kindAny      // obsolete etcd flags, which accept any value
)

// spec is one row of flagTable.
type spec struct {
	group   string
	name    string
	kind    kind
	def     string
	support support
	// help describes a supported flag. For the others it is the reason in the warning or error.
	help string
	// field names the config.Member field for the value. If empty, settings.go reads the flag.
	field string
	// alias names the flag that replaces this deprecated one.
	alias string
}

// valueSource is the source of a flag's value. Later constants take precedence.
type valueSource uint8

const (
	fromDefault valueSource = iota
	fromEnvironment
	fromCommandLine
	fromFile
)

// option is a flag with its value.
type option struct {
	*spec
	value  string
	source valueSource
	items  []string // a list from a file; if nil, split value at commas
	// chartVariable is the ETCD_CFG_* variable that gave the value, if one did.
	chartVariable string
	// off is set if the setting was given as "off". value is then the one that disables it.
	off bool
	// parseErr is the error for an invalid backup setting. See resetUnused.
	parseErr error
}

// String and Set make an option a flag.Value.
func (o *option) String() string {
	if o == nil || o.spec == nil {
		return ""
	}
	return o.value
}

// Set takes a value from the command line. Repeating one of detcd's own lists adds to it. As in
// etcd, so does repeating --feature-gates.
func (o *option) Set(v string) error {
	if o.kind == kindGates && o.value != "" {
		v = o.value + "," + v
	}
	if o.isDetcdSpecific() && o.kind == kindList && o.source == fromCommandLine && v != o.value &&
		!o.off && !o.meansOff(v) {
		v = o.value + "," + v
	}
	return o.assign(v, fromCommandLine)
}

// IsBoolFlag lets a boolean flag omit its value.
func (o *option) IsBoolFlag() bool {
	return o.spec != nil && (o.kind == kindBool || o.kind == kindAny)
}

func (o *option) assign(v string, source valueSource) error {
	o.off = o.meansOff(v)
	if o.off {
		v = offValues[o.kind]
	}
	v, err := o.kind.canonical(v)
	if err != nil && o.isDetcdSpecific() && o.kind == kindBool {
		err = errors.New("use true to enable it, and false or off to disable it")
	}
	if o.requiredFlag() == "backup-to" && source != fromCommandLine {
		o.parseErr = err
		err = nil
	}
	if err != nil {
		return err
	}
	o.value = v
	o.source = source
	o.items = nil
	return nil
}

// check returns an error unless v is a valid value of kind k.
func (k kind) check(v string) error {
	var err error
	switch k {
	case kindBool:
		_, err = strconv.ParseBool(v)
	case kindUint:
		_, err = strconv.ParseUint(v, 0, 64)
	case kindUint32:
		_, err = strconv.ParseUint(v, 0, 32)
	case kindInt:
		_, err = strconv.ParseInt(v, 0, 64)
	case kindDuration:
		_, err = time.ParseDuration(v)
	case kindURLs:
		if v == "" {
			return nil
		}
		_, err = parseURLs(v)
		return err
	case kindState:
		return oneOf(v, "new", "existing")
	case kindFallback:
		return oneOf(v, "exit", "proxy")
	case kindV2:
		if oneOf(v, "write-only", "write-only-skip-check", "write-only-drop-data", "gone") != nil {
			return fmt.Errorf("invalid value %q", v) // etcd's text, which installers' tests expect
		}
		return nil
	case kindGates:
		_, err := parseGates(v)
		return err
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, strconv.ErrRange):
		return errors.New("value out of range")
	}
	return errors.New("parse error")
}

func oneOf(v string, valid ...string) error {
	for _, candidate := range valid {
		if v == candidate {
			return nil
		}
	}
	return fmt.Errorf("invalid value %q, valid values are %s", v, strings.Join(valid, ", "))
}

// parseURLs parses comma-separated listen or advertise URLs: http and https with host, port and no
// path, or unix and unixs with a path. The result is sorted and deduplicated.
func parseURLs(list string) ([]url.URL, error) {
	seen := map[string]bool{}
	var urls []url.URL
	for _, text := range strings.Split(list, ",") {
		text = strings.TrimSpace(text)
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		switch u.Scheme {
		case "http", "https":
			if _, _, err := net.SplitHostPort(u.Host); err != nil {
				return nil, fmt.Errorf(`URL address does not have the form "host:port": %s`, text)
			}
			if u.Path != "" {
				return nil, fmt.Errorf("URL must not contain a path: %s", text)
			}
		case "unix", "unixs":
		default:
			return nil, fmt.Errorf("URL scheme must be http, https, unix, or unixs: %s", text)
		}
		if !seen[u.String()] {
			seen[u.String()] = true
			urls = append(urls, *u)
		}
	}
	sort.Slice(urls, func(i, j int) bool { return urls[i].String() < urls[j].String() })
	return urls, nil
}

// options maps each flag's name to its value.
type options map[string]*option

func newOptions() options {
	o := make(options, len(flagTable))
	for i := range flagTable {
		s := &flagTable[i]
		o[s.name] = &option{spec: s, value: s.def}
	}
	return o
}

func (o options) clone() options {
	copied := make(options, len(o))
	for name, opt := range o {
		copied[name] = new(*opt)
	}
	return copied
}

// parseCommandLine parses args as etcd does: one or two dashes, values after "=" or as the next
// argument, and the last value wins. It writes errors and a usage hint to stderr.
func (o options) parseCommandLine(args []string, stderr io.Writer) error {
	fs := o.flagSet(stderr)
	if err := fs.Parse(args); err != nil {
		return err
	}
	if fs.NArg() > 0 {
		return &argumentError{fs.Arg(0)}
	}
	return nil
}

// flagSet returns a parser that sets these options.
func (o options) flagSet(stderr io.Writer) *flag.FlagSet {
	fs := flag.NewFlagSet("detcd", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.Usage = func() { fmt.Fprint(stderr, usage) }
	for i := range flagTable {
		fs.Var(o[flagTable[i].name], flagTable[i].name, flagTable[i].help)
	}
	return fs
}

// argumentError reports a positional argument.
type argumentError struct{ arg string }

func (e *argumentError) Error() string { return fmt.Sprintf("%q is not a valid flag", e.arg) }

// environmentName returns a flag's environment variable.
func environmentName(flag string) string {
	return "ETCD_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// parseEnvironment reads the ETCD_ variables of all flags that the command line does not set. It
// returns warnings for unknown and shadowed variables.
func (o options) parseEnvironment(environ []string) (warnings []string, err error) {
	byVariable := make(map[string]*option, len(o))
	for name, opt := range o {
		byVariable[environmentName(name)] = opt
	}
	sorted := append([]string(nil), environ...)
	sort.Strings(sorted)
	for _, entry := range sorted {
		name, value, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, "ETCD_") && byVariable[strings.TrimPrefix(name, "D")] == nil {
			continue
		}
		opt := byVariable[name]
		switch {
		case opt == nil || opt.name == "version":
			warnings = append(warnings, "unrecognized environment variable "+name)
		case value == "" && !opt.needsValue():
		case value == "" && opt.name == "follow": // an existing shadow refuses to run without it
			warnings = append(warnings, name+" is empty, and is ignored: set the source's URLs, "+
				"or off")
		case opt.turnsOff(value):
			return warnings, opt.turnedOffError(name)
		case opt.source == fromCommandLine:
			warnings = append(warnings, fmt.Sprintf("environment variable %s is shadowed by the flag --%s", name, opt.name))
		case opt.source == fromFile: // the chart's file takes precedence, as in its image
			if opt.isDetcdSpecific() {
				warnings = append(warnings, fmt.Sprintf("environment variable %s is shadowed by "+
					"ETCD_CFG_* or the chart's configuration file", name))
			}
		default:
			if err := opt.assign(value, fromEnvironment); err != nil {
				return warnings, fmt.Errorf("invalid value %q for %s: %w", value, name, err)
			}
		}
	}
	return warnings, nil
}

// resolveAliases copies the values of deprecated aliases to their current flags, unless those are
// set.
func (o options) resolveAliases() error {
	for i := range flagTable {
		old := o[flagTable[i].name]
		if old.alias == "" || old.source == fromDefault {
			continue
		}
		if current := o[old.alias]; current.source == fromDefault {
			if err := current.assign(old.value, old.source); err != nil {
				return fmt.Errorf("invalid value %q for flag -%s: %w", old.value, old.name, err)
			}
		}
	}
	return nil
}

// checkSupport returns a warning for each given flag that has no effect, and an error for an
// unsupported one.
func (o options) checkSupport() (warnings []string, err error) {
	for i := range flagTable {
		opt := o[flagTable[i].name]
		if opt.source == fromDefault || opt.alias != "" {
			continue
		}
		switch opt.support {
		case supported:
		case noEffect:
			if line, ok := deprecations[opt.name]; ok {
				warnings = append(warnings, line)
				continue
			}
			if !opt.isDefault() {
				warnings = append(warnings, fmt.Sprintf("--%s has no effect: %s", opt.name, opt.help))
			}
		case unsupported:
			if !opt.isDefault() {
				return warnings, fmt.Errorf("--%s=%s is not supported: %s", opt.name, opt.value, opt.help)
			}
		}
	}
	warnings = append(warnings, o.authWarnings()...)
	warnings = append(warnings, o.resetUnused()...)
	gates, err := o.checkGates()
	return append(warnings, gates...), err
}

// authWarnings returns warnings for auth settings that etcd ignores silently.
func (o options) authWarnings() (warnings []string) {
	if kind, _, hasOptions := strings.Cut(o.getString("auth-token"), ","); hasOptions && kind != "jwt" {
		warnings = append(warnings, "--auth-token=simple takes no options, so they have no "+
			"effect: set the token lifetime with --auth-token-ttl")
	}
	if cost := o.getInt("bcrypt-cost"); cost < 4 || cost > 31 {
		warnings = append(warnings, fmt.Sprintf("--bcrypt-cost=%d is not between 4 and 31; using "+
			"10", cost))
	}
	return warnings
}

// isDefault reports whether the value equals the default, in any spelling.
func (o *option) isDefault() bool {
	switch o.kind {
	case kindBool:
		a, _ := strconv.ParseBool(o.value)
		b, _ := strconv.ParseBool(o.def)
		return a == b
	case kindDuration:
		a, _ := time.ParseDuration(o.value)
		b, _ := time.ParseDuration(o.def)
		return a == b
	}
	return o.value == o.def || o.value == "" // empty counts as unset
}

// fillConfig sets the fields of cfg that flagTable names.
func (o options) fillConfig(cfg *config.Member) {
	fields := reflect.ValueOf(cfg).Elem()
	for _, s := range flagTable {
		if s.field == "" {
			continue
		}
		switch f := fields.FieldByName(s.field).Addr().Interface().(type) {
		case *string:
			*f = o.getString(s.name)
		case *bool:
			*f = o.getBool(s.name)
		case *int:
			*f = int(o.getInt(s.name))
		case *int64:
			*f = o.getInt(s.name)
		case *uint:
			*f = uint(o.getUint(s.name))
		case *uint32:
			*f = uint32(o.getUint(s.name))
		case *uint64:
			*f = o.getUint(s.name)
		case *time.Duration:
			*f = o.getDuration(s.name)
		case *[]url.URL:
			*f = o.getURLs(s.name)
		case *[]string:
			*f = o.getList(s.name)
		default:
			panic(fmt.Sprintf("--%s: unsupported field type %T", s.name, f))
		}
	}
}

// The getters ignore parse errors, as check has validated the values.

func (o options) getString(name string) string { return o[name].value }

func (o options) getBool(name string) bool {
	b, _ := strconv.ParseBool(o[name].value)
	return b
}

func (o options) getUint(name string) uint64 {
	n, _ := strconv.ParseUint(o[name].value, 0, 64)
	return n
}

func (o options) getInt(name string) int64 {
	n, _ := strconv.ParseInt(o[name].value, 0, 64)
	return n
}

func (o options) getDuration(name string) time.Duration {
	d, _ := time.ParseDuration(o[name].value)
	return d
}

func (o options) getURLs(name string) []url.URL {
	if o[name].value == "" {
		return nil
	}
	urls, _ := parseURLs(o[name].value)
	return urls
}

func (o options) getList(name string) []string {
	items := slices.Clone(o[name].items)
	if items != nil {
		return items
	}
	for _, item := range strings.Split(o[name].value, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
