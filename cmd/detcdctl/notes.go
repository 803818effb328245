package main

import (
	"context"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

// notesActivity fetches the facts that etcd's responses lack. Scripts parse the output of
// etcdctl's commands, so notes go to stderr, on a terminal only. It returns nil otherwise, and if
// the call fails, as it does with etcd.
func (a *app) notesActivity(ctx context.Context, c *clientv3.Client) *inspectpb.ActivityResponse {
	// A container's terminal merges both streams, even for a script that runs etcdctl in it.
	if !a.terminal || a.name == "etcdctl" || !a.printer.Simple() && a.printer.Format() != "table" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, defaultProbeTimeout)
	defer cancel()
	activity, _ := currentActivity(ctx, c)
	return activity
}

func currentActivity(ctx context.Context, c *clientv3.Client) (*inspectpb.ActivityResponse, error) {
	inspect := inspectpb.NewInspectClient(c.ActiveConnection())
	return inspect.Activity(ctx, &inspectpb.ActivityRequest{Seconds: topSeconds})
}

// pendingVoterNotes names the members that etcd's member list shows as voters too early.
func pendingVoterNotes(activity *inspectpb.ActivityResponse) (notes string) {
	for _, m := range activity.GetMembers() {
		if m.GetPending() {
			notes += fmt.Sprintf("Member %x is a pending voter: it does not count towards the "+
				"quorum until it has caught up.\n", m.GetId())
		}
	}
	return notes
}

// versionNote gives detcd's version, as the status has only that of etcd's API.
func versionNote(endpoint string, details *inspectpb.MemberDetails) string {
	if details == nil {
		return ""
	}
	return fmt.Sprintf("%s runs detcd %s with data format %d.\n",
		show.Plain(endpoint), show.Plain(details.GetVersion()), details.GetFormat())
}
