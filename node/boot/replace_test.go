package boot

import (
	"reflect"
	"testing"
)

func TestWish_RoundTrip(t *testing.T) {
	urls := []string{"http://a:1", "http://a:2"}
	for word, wish := range map[string]ReplacementRequest{
		"empty":      {URLs: urls},
		"history=0":  {URLs: urls, HasData: true},
		"history=ab": {URLs: urls, HasData: true, History: 0xab},
	} {
		text := word + "\nhttp://a:1\nhttp://a:2"
		if got := string(wish.Encode()); got != text {
			t.Errorf("%+v is encoded as %q", wish, got)
		}
		if got, err := DecodeReplacementRequest([]byte(text)); err != nil ||
			!reflect.DeepEqual(got, wish) {
			t.Errorf("%q is decoded as %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "first", "history=\nhttp://a:1", "first\nhttp://a:1"} {
		if _, err := DecodeReplacementRequest([]byte(text)); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
