package events

// A rule turns a line of the server log into an event.
type rule struct {
	// prefix begins the line's message. The first matching rule applies.
	prefix string
	kind   string
	// text may have <key> for a field of the line: see field.
	text string
}

// Kinds that are no events of their own.
const (
	kindReason = "reason" // explains the next election
	kindExited = "exited" // the same, as a follower knows it
	kindJoined = "joined" // sets List.joined
	// kindReached is a peer event that is no problem, whatever its level.
	kindReached = "reached"
)

// rules lists the lines that are events. A line of level warn or above is a problem. One of level
// error needs no rule: see errorRule.
// TestRules_MatchTheServerLog checks that each still has its line.
var rules = []rule{
	{"starting member", "start", "started"},
	{"forced a new cluster", "start", "forced a new cluster, with itself as the only member"},
	{"published local member to cluster", kindJoined, ""},

	{"the leader's process exited", kindExited, "exited or was killed"},
	{"leadership transfer starting", kindReason, "handed leadership over, as a client requested"},
	{"transferring leadership before this member is removed", kindReason,
		"handed leadership over before its removal"},
	{"transferring leadership because this member is unhealthy", kindReason,
		"handed leadership over, as it was unhealthy (<cause>)"},
	{"transferring leadership because this member's disk is low", kindReason,
		"handed leadership over, as its disk was low on space"},
	{"transferring leadership because this member avoids it", kindReason,
		"handed leadership over, as it has --avoid-leadership"},
	{"stepping down for a quorum", kindReason, "stepped down (<reason>)"},

	{"this member is unhealthy", "health", "became unhealthy (<cause>): <reason>"},
	{"this member is healthy again", "health", "became healthy again"},
	{"this member stopped accepting writes", "health", "rejects writes, as its files are missing"},
	{"this member accepts writes again", "health", "accepts writes again"},

	{"lost the connection to a peer", "peer", "lost the connection to <remote-peer-id><error>"},
	{"peer is unreachable", "peer", "cannot reach <remote-peer-id><error>"},
	{"connected to a peer", kindReached, "reconnected to <remote-peer-id>"},
	{"cannot dial peer; sending messages", kindReached, "reconnected to <remote-peer-id>"},
	{"prober found high clock drift", "clock", "its clock differs from a peer's by over a second"},

	{"added member", "member", "<added-peer-id> was added"},
	{"removed member", "member", "<removed-remote-peer-id> was removed"},
	{"promote member", "member", "<promoted-member-id> was promoted to a voter"},
	{"updated member", "member", "<updated-remote-peer-id> got new peer URLs"},
	{"the cluster's format version was raised", "format", "the data format was raised to <to>"},

	{"sending snapshot to a follower", "snapshot", "began to send a snapshot to <to>, which lags"},
	{"aborted sending a snapshot: the follower's disk", "snapshot",
		"aborted the snapshot for <to>, whose disk is busy or hung"},
	{"aborted sending a snapshot: the follower is not", "snapshot",
		"aborted the snapshot for <to>, which does not respond"},
	{"aborted sending a snapshot", "snapshot", "aborted the snapshot for <to>: <reason>"},
	{"installed snapshot", "snapshot", "installed the leader's snapshot"},

	{"space quota exceeded", "quota", "rejected a write that exceeds the quota of <quota>"},
	{"WAL writes resumed", "disk", "a WAL write was stalled for <after>"},
	{"this member is low on disk space", "disk", "is low on disk space"},
	{"this member is low on memory or disk space", "disk", "is low on <short-of>"},
	{"this member lacks the memory to catch up", "limit", "lacks the memory to catch up"},
	{"out of memory for requests", "limit", "refuses requests for lack of memory"},
	{"rejected client connection: file descriptor", "limit",
		"refuses connections for lack of file descriptors"},
	{"failed to open a file: out of file descriptors", "limit",
		"cannot open a file for lack of file descriptors"},
	{"not enough disk space for a snapshot", "disk", "lacks the disk space for a snapshot"},
	{"failed to write a snapshot", "disk", "failed to write a snapshot<error>"},
	{"data on this member's disk is damaged", "disk", "found corruption on its disk"},

	{"backups fail and will be retried", "backup", "backups fail: cannot <task><error>"},
	{"the backup bucket is accessible again", "backup", "backups can <task> again"},
	{"the backups have a gap", "backup", "the backups have a gap"},
	{"the bucket has entries that are not in", "backup", "found another writer's backups"},

	{"failed to reload TLS files", "tls", "kept its old TLS files, as the reload failed<error>"},
	{"reloaded TLS files", "tls", "reloaded its TLS files"},
	{"this member's certificate has expired", "tls", "its TLS certificate has expired"},
}
