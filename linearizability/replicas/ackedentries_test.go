package replicas_test

import (
	"testing"

	"github.com/detcd/detcd/linearizability/logtest"
	. "github.com/detcd/detcd/linearizability/replicas"
)

func TestAckedEntries(t *testing.T) {
	var k AckedEntries
	k.Elected(2)
	logtest.WantViolation(t, k.Committed(1, 2), "")
	k.Acknowledged(7, 5)
	k.Acknowledged(8, 4)
	k.Elected(3)
	k.Acknowledged(9, 6)
	k.Elected(3) // by another member that hears of it
	logtest.WantViolation(t, k.Committed(5, 2), "")
	logtest.WantViolation(t, k.Committed(6, 3), "")
	logtest.WantViolation(t, k.Committed(5, 3), "what was acknowledged stays")
	if k.Highest() != 6 {
		t.Errorf("the newest is %d", k.Highest())
	}
}
