package setup

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/detcd/detcd/node/api/call"
	"github.com/detcd/detcd/node/core"
	"github.com/detcd/detcd/sim/world"
)

// unlimitedOps is a Setup.MaxOps that no run reaches.
const unlimitedOps = 1 << 20

// Plain returns a setup without visible randomness: messages and disks take a millisecond. Scripts
// and plans start from it.
func Plain() Setup {
	const ms = time.Millisecond
	return Setup{
		Seed: 1, Salt: 1, Members: 3, Timeout: 10 * time.Second, MaxOps: unlimitedOps,
		Faults:         make(Rates),
		Limits:         call.DefaultLimits(),
		Fair:           world.LinkConditions{MinDelay: ms, MaxDelay: ms, DelayTail: ms, BulkBytesPerSecond: 10 << 20},
		MinDiskLatency: ms, MaxDiskLatency: ms,
		Node: core.Config{
			TickInterval: 100 * ms, ElectionTicks: 10, RequestTimeout: 5 * time.Second,
			SegmentBytes: 64 << 10, SnapshotBytes: 1 << 20, ChunkBytes: 4 << 10, CatchUpEntries: 5000,
			LeaseCheckpointInterval: 2 * time.Second,
		},
	}
}

// notInPlans are the fields of Setup that are derived from the rest of a plan.
var notInPlans = map[string]bool{"Faults": true, "Scaled": true}

// Fields returns the plan lines that reproduce this setup: the fields that differ from Plain.
func (se *Setup) Fields() (set []string) {
	plain := Plain()
	walkFields("", reflect.ValueOf(se).Elem(), func(path string, v reflect.Value) {
		if text := fieldText(v); text != fieldText(fieldAt(&plain, path)) {
			set = append(set, path+" "+text)
		}
	})
	return set
}

// maxMembers limits the members of a plan, as stories use a bit for each.
const maxMembers = 64

// Set assigns fields from a plan's lines, each a path and a value.
func (se *Setup) Set(lines []string) error {
	for _, s := range lines {
		path, text, _ := strings.Cut(s, " ")
		v := fieldAt(se, path)
		if !v.IsValid() {
			return fmt.Errorf("a run has no field %q", path)
		}
		if err := setField(v, strings.TrimSpace(text)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	if se.Members < 1 || se.Members > maxMembers {
		return fmt.Errorf("a run must have 1 to %d members", maxMembers)
	}
	se.Drift = append(se.Drift, make([]int64, se.Members)...)[:se.Members]
	if l := &se.Node.Limits; l.AppendBytes == 0 { // its default may exceed the in-flight limit
		l.AppendBytes = min(l.AppendsInFlightBytes, 1<<20)
	}
	return nil
}

// walkFields calls f with the path and value of each scalar or slice in a struct.
func walkFields(path string, v reflect.Value, f func(path string, v reflect.Value)) {
	if v.Kind() != reflect.Struct {
		f(path, v)
		return
	}
	for i := range v.NumField() {
		field := v.Type().Field(i)
		if !field.IsExported() || path == "" && notInPlans[field.Name] || isWiring(field.Type) {
			continue
		}
		name := field.Name
		if path != "" {
			name = path + "." + name
		}
		walkFields(name, v.Field(i), f)
	}
}

// isWiring reports whether a field of type t connects components, and so is never drawn.
func isWiring(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Func, reflect.Pointer, reflect.Interface, reflect.Map, reflect.Chan:
		return true
	case reflect.Slice:
		return t.Elem().Kind() != reflect.Int64
	}
	return false
}

// fieldAt returns the field at a path, or the zero Value.
func fieldAt(c *Setup, path string) reflect.Value {
	v := reflect.ValueOf(c).Elem()
	for name := range strings.SplitSeq(path, ".") {
		if v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		if v = v.FieldByName(name); !v.IsValid() {
			return v
		}
	}
	return v
}

func fieldText(v reflect.Value) string {
	if v.Kind() == reflect.Slice {
		var all []string
		for i := range v.Len() {
			all = append(all, fmt.Sprint(v.Index(i)))
		}
		return strings.Join(all, ",")
	}
	return fmt.Sprint(v.Interface())
}

func setField(v reflect.Value, text string) error {
	if v.Type() == reflect.TypeFor[time.Duration]() {
		d, err := time.ParseDuration(text)
		v.SetInt(int64(d))
		return err
	}
	switch v.Kind() {
	case reflect.Bool:
		b, err := strconv.ParseBool(text)
		v.SetBool(b)
		return err
	case reflect.Int, reflect.Int64, reflect.Int32, reflect.Int16, reflect.Int8:
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		v.SetInt(n)
		return err
	case reflect.Uint, reflect.Uint64, reflect.Uint32, reflect.Uint16, reflect.Uint8:
		n, err := strconv.ParseUint(text, 10, v.Type().Bits())
		v.SetUint(n)
		return err
	case reflect.String:
		v.SetString(text)
		return nil
	case reflect.Slice:
		v.SetZero()
		for part := range strings.SplitSeq(text, ",") {
			n, err := strconv.ParseInt(part, 10, 64)
			if err != nil {
				return err
			}
			v.Set(reflect.Append(v, reflect.ValueOf(n)))
		}
		return nil
	}
	return fmt.Errorf("the field cannot be set")
}
