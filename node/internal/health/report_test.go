package health

import "testing"

func TestReport_DecodesAcrossBuilds(t *testing.T) {
	plain := report{stamp: 7, commit: 9}
	older := report{stamp: 7, commit: 9, flags: surveying}
	current := older
	current.successors = 0b110
	encoded := current.appendTo(nil)
	for name, test := range map[string]struct {
		encoded []byte
		want    report
	}{
		"this build":                   {encoded, current},
		"an older build":               {encoded[:len(encoded)-1], older},
		"a later build":                {append(current.appendTo(nil), 5), current},
		"a later build, not surveying": {append(plain.appendTo(nil), 5), plain},
	} {
		if got, err := decodeReport(test.encoded); err != nil || got != test.want {
			t.Errorf("%s: got %+v, %v; want %+v", name, got, err, test.want)
		}
	}
	encoded[len(encoded)-1] |= 0x80
	if _, err := decodeReport(encoded); err == nil {
		t.Error("a truncated field is accepted")
	}
}
