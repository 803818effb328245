package clusterhealth

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// names maps member IDs to names. A member without one is shown by its ID.
type names map[uint64]string

func (n names) of(id uint64) string { return cmp.Or(n[id], fmt.Sprintf("%x", id)) }

// list returns a phrase such as "m2 and m3". Several endpoints may belong to one member.
func (n names) list(ids []uint64) string {
	var all []string
	for _, id := range ids {
		all = append(all, n.of(id))
	}
	slices.Sort(all)
	return english.WordSeries(slices.Compact(all), "and")
}

func isOrAre(count int) string { return english.PluralWord(count, " is", " are") }

// missingText returns a clause such as "m2 and m3 are down", or "".
func (c *cluster) missingText(n names) string {
	if len(c.missing) == 0 {
		return ""
	}
	subject := n.list(c.missing) + isOrAre(len(c.missing))
	if c.unqueried {
		return subject + " unreachable from " + n.list(c.responding)
	}
	return subject + " down"
}

// unhealthyText returns a clause such as "m2 (lagging) is unhealthy".
func (c *cluster) unhealthyText(n names) string {
	var all []string
	for id, cause := range c.unhealthy {
		all = append(all, n.of(id)+" ("+cause+")")
	}
	slices.Sort(all)
	return english.WordSeries(all, "and") + isOrAre(len(all)) + " unhealthy"
}

// sidesText says which members belong to which cluster.
func (c *cluster) sidesText(n names) string {
	if len(c.sides) < 2 {
		return n.list(c.responding) + " to one; " + n.list(c.otherCluster) + " to another"
	}
	var all []string
	for id, members := range c.sides {
		all = append(all, fmt.Sprintf("%s to %x", n.list(members), id))
	}
	slices.Sort(all)
	return strings.Join(all, "; ")
}
