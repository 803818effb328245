package web

import "testing"

func TestMeasureJSON_CountsEachArrayOutsideStrings(t *testing.T) {
	for text, want := range map[string]bool{
		`{"compare":[{},{},{}],"success":[{},{},{}]}`:             false,
		`{"key":"\",,,,[\\"}`:                                     false,
		`["\\\",,,,","",""]`:                                      false,
		`["\\\\",1,1,1]`:                                          true,
		`{"success":[{"request_txn":{"compare":[{},{},{},{}]}}]}`: true,
	} {
		if _, got := measureJSON([]byte(text)); got > 3 != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
