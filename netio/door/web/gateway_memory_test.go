package web

import "testing"

func TestOpCounter_CountsEachArrayOutsideStrings(t *testing.T) {
	for text, want := range map[string]bool{
		`{"compare":[{},{},{}],"success":[{},{},{}]}`:             false,
		`{"key":"\",,,,[\\"}`:                                     false,
		`{"success":[{"request_txn":{"compare":[{},{},{},{}]}}]}`: true,
	} {
		if got := (&opCounter{limit: 3}).exceeded([]byte(text)); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
