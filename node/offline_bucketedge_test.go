package node_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node"
	"github.com/detcd/detcd/node/integrity"
	"github.com/detcd/detcd/node/offline"
	"github.com/detcd/detcd/statemachine/store"
)

// isInDoubt wants a moment refused, with a revision among those that it may follow. The entry that
// the refusal names for it must restore.
func isInDoubt(t *testing.T, c *node.Cluster, at offline.RecoveryTarget, revision int64) {
	t.Helper()
	_, got, err := lastHistory(t, c).StateAt(at, store.External{})
	_, entry, _ := strings.Cut(fmt.Sprint(err), fmt.Sprintf("after revision %d (entry ", revision))
	var offered offline.RecoveryTarget
	if n, _ := fmt.Sscanf(entry, "%d", &offered.Index); n == 0 {
		t.Fatalf("%v gives %v, and revision %d is not offered: error %v", at, got, revision, err)
	}
	restoresAs(t, c, offered, revision)
}

// An entry has the time of its proposer, which no name of an object shows.
func TestUploaded_AFollowersClockThatWasAhead(t *testing.T) {
	for _, away := range []bool{false, true} { // if the bucket is, one object has all the writes
		c, l := node.NewBackupCluster(t, 3)
		f := c.TestMember(l.Config().ID%3 + 1)
		c.Run(time.Minute)
		c.SetAway(away)
		f.Skew(48 * time.Hour)
		f.Overwrites(1)
		f.Skew(0)
		for range 5 {
			l.Overwrites(1)
			c.Run(time.Minute)
		}
		at, revision := offline.RecoveryTarget{Time: l.Date().Add(-time.Second)},
			l.View().Revision()
		l.Overwrites(1)
		c.SetAway(false)
		c.Run(time.Minute)
		if away {
			revision = 1
		}
		isInDoubt(t, c, at, revision)
	}
}

// A restore to just before a mistake must not hold that mistake.
func TestUploaded_ALeadersClockThatIsBehind(t *testing.T) {
	suite.Long(t, suite.Deterministic)
	for _, by := range []time.Duration{45 * time.Second, 10 * time.Minute} {
		c, l := node.NewBackupCluster(t, 3)
		f := c.TestMember(l.Config().ID%3 + 1)
		c.Run(11 * time.Minute)
		l.Skew(-by)
		f.Overwrites(1)
		c.Run(time.Minute)
		at, revision := offline.RecoveryTarget{Time: f.Date()}, l.View().Revision()
		for range 40 {
			c.Run(20 * time.Second)
			f.Overwrites(1)
		}
		if c.Run(time.Minute); by < time.Minute {
			restoresAs(t, c, at, revision)
		} else {
			isInDoubt(t, c, at, revision)
		}
	}
}

// No note follows the log while a base is owed, so that base ends with the same entry.
func TestUploaded_ALateBaseIsNoWrongClock(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Run(time.Minute)
	l.Overwrites(1)
	c.Until("the log is there, and not noted", func() bool {
		return lastHistory(t, c).Catalog.End().Revision == l.View().Revision()
	})
	l.Kill()
	l.Open()
	l.EndsNoBase()
	c.Run(2 * time.Minute)
	at, revision := offline.RecoveryTarget{Time: l.Date()}, l.View().Revision()
	c.Run(time.Minute)
	l.EndsBases()
	c.Run(time.Minute)
	l.Overwrites(1)
	c.Run(time.Minute)
	restoresAs(t, c, at, revision)
}

// afterAWrongBase returns a cluster whose former leader has uploaded a base of a corrupt state.
func afterAWrongBase(t *testing.T) *node.Cluster {
	for second := range 10 {
		c, wrong := node.NewBackupCluster(t, 3)
		for range 30 + second {
			wrong.Overwrites(1)
			c.Run(time.Second)
		}
		wrong.Strays()
		wrong.Overwrites(1)
		wrong.OwesBase()
		c.Until("it has ended", func() bool { return errors.Is(wrong.Failure(), integrity.ErrDiffers) })
		wrong.Kill()
		c.Run(10 * time.Minute)
		bases := lastHistory(t, c).Catalog.FullBackups
		if bases[len(bases)-1].Revision > c.Leader().View().Revision() {
			return c
		}
	}
	t.Fatal("no wrong base is uploaded")
	return nil
}

func TestUploaded_VerifyNamesAWrongBase(t *testing.T) {
	c := afterAWrongBase(t)
	l := c.Leader()
	for range 5 {
		l.Overwrites(1)
		c.Run(time.Minute)
	}
	restoresAs(t, c, offline.RecoveryTarget{}, l.View().Revision())
	found, err := lastHistory(t, c).Verify(offline.Resources{})
	if err != nil || found.Intervals[len(found.Intervals)-1].To.Revision != l.View().Revision() {
		t.Errorf("it blames %v, and offers %v (%v)", found.Bad, found.Intervals, err)
	}
}

func TestUploaded_ARevisionThatAWrongLeaderHadTooEarly(t *testing.T) {
	c := afterAWrongBase(t)
	l := c.Leader()
	last := l.View().Revision()
	for range 3 {
		l.Overwrites(1)
		c.Run(time.Minute)
	}
	isInDoubt(t, c, offline.RecoveryTarget{Revision: last + 1}, last)
	restoresAs(t, c, offline.RecoveryTarget{Revision: last + 2}, last+2)
}

func TestUploaded_VerifyComparesHashesAfterADamagedBase(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	c.Until("there is a second base", func() bool {
		l.Overwrites(1)
		l.OwesBase()
		c.Run(time.Second)
		return len(lastHistory(t, c).Catalog.FullBackups) > 1
	})
	for range 5 {
		c.Run(time.Minute)
		l.Overwrites(1)
	}
	s := lastHistory(t, c)
	intact, err := s.Verify(offline.Resources{})
	if err != nil || len(s.Catalog.FullBackups) != 2 {
		t.Fatalf("the bases are %v: %v", s.Catalog.FullBackups, err)
	}
	zeros := func(w io.Writer) error {
		_, err := w.Write(make([]byte, 200))
		return err
	}
	name := s.Catalog.FullBackups[1].Name()
	if err := c.Bucket().Remove(name); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Bucket().Put(name, zeros); err != nil {
		t.Fatal(err)
	}
	found, err := s.Verify(offline.Resources{})
	if err != nil || len(found.Bad) != 1 || found.Hashes != intact.Hashes-1 { // all but the base's
		t.Errorf("%d of %d hashes are compared; bad: %v (%v)", found.Hashes, intact.Hashes,
			found.Bad, err)
	}
}

func TestUploaded_VerifyComparesHashesAfterAWrongFirstBase(t *testing.T) {
	c := afterAWrongBase(t)
	l, bases := c.Leader(), lastHistory(t, c).Catalog.FullBackups
	c.Until("there is a right base", func() bool {
		l.Overwrites(1)
		l.OwesBase()
		c.Run(time.Second)
		return len(lastHistory(t, c).Catalog.FullBackups) > len(bases)
	})
	const logs = 8
	for range logs {
		l.Overwrites(1)
		c.Run(time.Minute)
	}
	s := lastHistory(t, c)
	s.Catalog.FullBackups = s.Catalog.FullBackups[len(bases)-1:]
	found, err := s.Verify(offline.Resources{})
	if err != nil || found.Hashes < logs {
		t.Errorf("%d hashes are equal: %v", found.Hashes, err)
	}
	if len(found.Bad) != 1 || found.Bad[0].Object != s.Catalog.FullBackups[0] {
		t.Errorf("got bad objects %v, want only %s", found.Bad, s.Catalog.FullBackups[0].Name())
	}
}

// No hash check replaces a corrupt single member, so its later term is no evidence.
func TestUploaded_VerifyKeepsTheGoodBaseOfASingleMember(t *testing.T) {
	c, l := node.NewBackupCluster(t, 1)
	l.Overwrites(1)
	c.Run(time.Minute)
	good := l.View().Revision()
	l.Kill()
	l.Open()
	c.Leader().Strays()
	l.Overwrites(1)
	c.Run(time.Minute)
	restoresAs(t, c, offline.RecoveryTarget{Revision: good}, good)
	s := lastHistory(t, c)
	found, err := s.Verify(offline.Resources{})
	if err != nil || len(found.Bad) != 1 || found.Bad[0].Object == s.Catalog.FullBackups[0] ||
		len(found.Intervals) == 0 {
		t.Errorf("it blames %v, and offers %v (%v)", found.Bad, found.Intervals, err)
	}
}
