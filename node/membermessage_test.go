package node

import "testing"

func TestNewbornMessages_AreReadBack(t *testing.T) {
	q := newbornQuestion{life: 1<<63 + 7}
	if got, err := decodeNewbornQuestion(q.encode()); err != nil || got != q {
		t.Errorf("%+v becomes %+v, %v", q, got, err)
	}
	for _, a := range []newbornAnswer{{}, {life: 1, knows: true, term: 2}, {life: 1 << 60, written: true, term: 1 << 50, vouched: 1 << 40}} {
		if got, err := decodeNewbornAnswer(a.encode()); err != nil || got != a {
			t.Errorf("%+v becomes %+v, %v", a, got, err)
		}
		if _, err := decodeNewbornAnswer(a.encode()[:newbornAnswerBytes-1]); err == nil {
			t.Error("a message that ends early is believed")
		}
	}
}

func FuzzNewbornMessages(f *testing.F) {
	f.Add(newbornQuestion{life: 1}.encode())
	f.Add(newbornAnswer{life: 1, knows: true, written: true, term: 2, vouched: 3}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := decodeNewbornQuestion(b); err == nil && len(b) == newbornQuestionBytes && b[0] == kindNewborn && string(q.encode()) != string(b) {
			t.Errorf("% x is read as %+v", b, q)
		}
		if a, err := decodeNewbornAnswer(b); err == nil && len(b) == newbornAnswerBytes && b[0] == kindNewbornAnswer && b[9] < 4 && string(a.encode()) != string(b) {
			t.Errorf("% x is read as %+v", b, a)
		}
	})
}
