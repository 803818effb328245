package main

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/detcd/detcd/node/inspectpb"
)

// stoppedIDs resolves --stopped.
func (p *promotion) stoppedIDs() (ids []uint64, _ error) {
	for _, name := range p.stopped {
		before := len(ids)
		for _, m := range p.status.GetSourceMembers() {
			if name == "all" || name == m.GetName() || name == strconv.FormatUint(m.GetId(), 16) {
				ids = append(ids, m.GetId())
			}
		}
		if found := len(ids) - before; found != 1 && name != "all" {
			return nil, failure{exitBadArgs, fmt.Errorf("--stopped: %q matches %d members of the "+
				"source; use a name or ID from the shadow's status", name, found)}
		}
	}
	return ids, nil
}

// attest declares to the cluster that the members in --stopped are stopped. After a success it is
// not repeated.
func (p *promotion) attest() (done bool, _ error) {
	ids, err := p.stoppedIDs()
	if err != nil {
		return true, err
	}
	err = p.sendCommand(&inspectpb.ShadowCommand{Action: inspectpb.ShadowCommand_ATTEST,
		Step: p.status.GetStep(), StoppedMembers: ids})
	if err == nil {
		p.stopped = nil
	}
	return errors.As(err, new(rejectedError)), err
}
