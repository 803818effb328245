package main

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v2"
)

// etcd tolerates unknown keys and variables, and so must detcd. But an obvious misspelling of a
// setting that protects data fails the startup. Any other name may belong to another program.

// chartSwitches are the chart's variables that protect data, written like flags.
var chartSwitches = []string{"root-password", "disaster-recovery", "start-from-snapshot"}

func isProtectiveSetting(name string) bool {
	return slices.Contains(chartSwitches, name) || (&spec{name: name}).protectsData()
}

// checkMisspelledVariables checks an environment from which the chart's variables were removed. It
// matches closely: Kubernetes and scripts set names such as ETCD_BACKUP_PORT for their own use.
func checkMisspelledVariables(environ []string) error {
	for _, entry := range environ {
		variable, _, _ := strings.Cut(entry, "=")
		name, prefixed := strings.CutPrefix(strings.TrimPrefix(variable, "D"), "ETCD_")
		if !prefixed {
			continue
		}
		intended := closestSetting(name)
		if isProtectiveSetting(intended) && variable != environmentName(intended) && !hasDifferentWord(name, intended) {
			return fmt.Errorf("unknown variable %s: use %s, or unset it", variable,
				environmentName(intended))
		}
	}
	return nil
}

// hasDifferentWord reports whether a word in a variable's name differs from a setting's by more
// than a typo: BACKUP_TZ is not backup-to, and HOST_PASSWORD is not root-password.
func hasDifferentWord(name, setting string) bool {
	got := strings.Split(strings.TrimSuffix(strings.ToLower(name), "_file"), "_")
	want := strings.Split(strings.TrimSuffix(setting, "-file"), "-")
	if len(got) != len(want) {
		return false
	}
	const lettersPerTypo = 3
	for i, word := range want {
		typos := len(word) / lettersPerTypo
		sameLetters := typos == 0 && strings.Trim(got[i], word+"0") == "" // OT, TOO, T0
		if !sameLetters && !withinEdits(got[i], word, typos) {
			return true
		}
	}
	return false
}

// checkMisspelledKey checks the name of a file key or ETCD_CFG_* variable that sets nothing.
func checkMisspelledKey(key string) error {
	intended := closestSetting(key)
	switch {
	case slices.Contains(chartSwitches, intended):
		return fmt.Errorf("unknown setting: use the variable %s", environmentName(intended))
	case isProtectiveSetting(intended):
		return fmt.Errorf("unknown setting: use %s, or remove it", intended)
	}
	return nil
}

// checkHiddenKeys finds detcd-specific settings that decoding a file into top has dropped: those
// that are indented under another key, repeated, or in a later YAML document.
func (o options) checkHiddenKeys(data []byte, top map[string]any) error {
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var document yaml.MapSlice
		if decoder.Decode(&document) != nil {
			return nil // the end, or a later document that etcd would not read either
		}
		if key := o.hiddenKey(document, top); key != "" {
			return fmt.Errorf("%s would be ignored: give it once, not indented, in the first "+
				"YAML document; write several values as a list", key)
		}
	}
}

func (o options) hiddenKey(section yaml.MapSlice, top map[string]any) string {
	for _, item := range section {
		key := fmt.Sprint(item.Key)
		// repairCommand appends its line to a file that may have the key already.
		appended := key == "repair-from-peers" && top[key] == true
		if o[key] != nil && o[key].isDetcdSpecific() && !appended && !reflect.DeepEqual(item.Value, top[key]) {
			return key
		}
		inner, _ := item.Value.(yaml.MapSlice)
		if hidden := o.hiddenKey(inner, top); hidden != "" {
			return hidden
		}
	}
	return ""
}

// closestSetting returns the detcd-specific or chart setting that matches name, apart from case,
// separators, a suffix "file" and a typo or two. It returns "" if there is none.
func closestSetting(name string) string {
	known := slices.Clone(chartSwitches)
	for _, s := range flagTable {
		if s.isDetcdSpecific() {
			known = append(known, s.name)
		}
	}
	const lettersPerTypo = 6
	for typos := range 3 { // the closest first
		for _, candidate := range known {
			want := normalizeName(candidate)
			if typos <= len(want)/lettersPerTypo && withinEdits(normalizeName(name), want, typos) {
				return candidate
			}
		}
	}
	return ""
}

var separators = strings.NewReplacer("-", "", "_", "", ".", "", " ", "")

func normalizeName(name string) string {
	return strings.TrimSuffix(separators.Replace(strings.ToLower(name)), "file")
}

// withinEdits reports whether n insertions, deletions, substitutions or swaps can turn a into b.
func withinEdits(a, b string, n int) bool {
	switch {
	case a == "" || b == "":
		return len(a)+len(b) <= n
	case a[0] == b[0]:
		return withinEdits(a[1:], b[1:], n)
	case n == 0:
		return false
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0]
	return swapped && withinEdits(a[2:], b[2:], n-1) || withinEdits(a[1:], b[1:], n-1) ||
		withinEdits(a[1:], b, n-1) || withinEdits(a, b[1:], n-1)
}
