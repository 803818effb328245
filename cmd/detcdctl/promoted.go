package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/detcd/detcd/cmd/detcdctl/show"
	"github.com/detcd/detcd/node/inspectpb"
)

// reportEarlierPromotion ends a command that finds the cluster promoted already. That promotion may
// belong to an interrupted command, or to a migration that has been rolled back since.
func (p *promotion) reportEarlierPromotion() error {
	err := p.checkFormerSource()
	if err == nil {
		p.print(show.EarlierPromotion(p.status))
	}
	return err
}

// checkFormerSource fails if another cluster accepts writes at the --follow URLs of a promoted
// cluster, whose members have closed their own connections to the source.
func (s *shadow) checkFormerSource() error {
	source := s.formerSource()
	defer source.disconnect()
	source.timeout = max(source.timeout, source.app.global.commandTimeout)
	foreign := queryAll(source, s.isAnotherCluster)
	var live []string
	for i, member := range source.members {
		switch err := member.err; {
		case err == nil:
			if foreign[i] && !isFrozen(member.status) {
				live = append(live, member.endpoint)
			}
		case err.denied && !s.advertises(member.endpoint):
			live = append(live, member.endpoint) // this cluster has just accepted the user
		case err.reason != connectionRefused:
			fmt.Fprintln(source.app.stderr, show.EscapeLines(fmt.Sprintf(
				"Warning: cannot verify that the source at %s is stopped: %v", member.endpoint, err)))
		}
	}
	if len(live) == 0 {
		return source.ctx.Err()
	}
	return errors.New("this cluster was promoted earlier and replicates nothing, but another " +
		"cluster is running at " + strings.Join(live, ",") + ". Its writes are missing here. To " +
		"migrate from it, stop all detcd members, and start them with empty data directories " +
		"(docs/migration.md#migrate-with-a-shadow). If it was started by mistake, stop it")
}

// isAnotherCluster reports whether an endpoint responded for a different cluster.
func (s *shadow) isAnotherCluster(ctx context.Context, member *probedMember) bool {
	if member.err != nil {
		return false
	}
	if member.status.GetHeader().GetClusterId() != s.clusterID {
		return true
	}
	// A rollback by export keeps the cluster ID, but etcd lacks detcd's services. So does a gRPC
	// proxy for this cluster, which lists these members, or itself without an ID.
	_, err := shadowClient(member).Status(ctx, &inspectpb.ShadowStatusRequest{})
	return err != nil && isUnknownMethod(err) && slices.ContainsFunc(member.memberList, func(m *pb.Member) bool {
		urls := m.GetClientURLs()
		return m.GetID() != 0 && len(urls) > 0 && !s.advertises(urls[0])
	})
}

// formerSource returns the source's endpoints, with this command's connection settings.
func (s *shadow) formerSource() *prober {
	config := *s.prober.config
	source := *s.prober
	source.config = &config
	source.members = nil
	usesTLS := config.TLS != nil || slices.ContainsFunc(config.Endpoints, func(url string) bool {
		return strings.HasPrefix(url, "https://")
	})
	for _, url := range s.status.GetSourceEndpoints() {
		source.members = append(source.members, &probedMember{endpoint: url})
		// Credentials that were given for a TLS connection are never sent in plaintext.
		if usesTLS && strings.HasPrefix(url, "http://") {
			config.Password = ""
			config.Token = ""
			if source.app.global.insecureTransport {
				config.DialOptions = nil // they required TLS only for those credentials
			}
		}
	}
	return &source
}

// advertises reports whether a member of this cluster has the client URL.
func (s *shadow) advertises(url string) bool {
	return slices.ContainsFunc(s.prober.newestMemberList(), func(m *pb.Member) bool {
		return slices.Contains(m.GetClientURLs(), url)
	})
}

// isFrozen reports whether a status lists a promotion's alarm, which names no member.
func isFrozen(status *pb.StatusResponse) bool {
	return slices.ContainsFunc(status.GetErrors(), func(alarm string) bool {
		named := strings.Contains(alarm, "memberID") && !strings.Contains(alarm, "memberID:0 ")
		return strings.Contains(alarm, pb.AlarmType_CORRUPT.String()) && !named
	})
}
