package workload

import (
	"google.golang.org/protobuf/reflect/protoreflect"
)

// fields specifies how every field of every API request is drawn, including nested messages. Tests
// compare it with the protocol's descriptors, so a field without an entry fails. For fields that
// this package draws, they also generate many requests and expect each listed kind of value.
//
// An entry for a field that is drawn elsewhere names the file, and may list kinds too.
var fields = map[protoreflect.FullName]fieldSpec{
	// KV
	"etcdserverpb.RangeRequest.key":                 keySpec(keys),
	"etcdserverpb.RangeRequest.range_end":           rangeSpec(spans),
	"etcdserverpb.RangeRequest.limit":               {kinds: limits.kinds()},
	"etcdserverpb.RangeRequest.revision":            {kinds: revisions.kinds()},
	"etcdserverpb.RangeRequest.sort_order":          {kinds: enumKindsWithUnknown(3)},
	"etcdserverpb.RangeRequest.sort_target":         {kinds: enumKindsWithUnknown(5)},
	"etcdserverpb.RangeRequest.serializable":        {kinds: boolKinds},
	"etcdserverpb.RangeRequest.keys_only":           {kinds: boolKinds},
	"etcdserverpb.RangeRequest.count_only":          {kinds: boolKinds},
	"etcdserverpb.RangeRequest.min_mod_revision":    {kinds: revisionFilters.kinds()},
	"etcdserverpb.RangeRequest.max_mod_revision":    {kinds: revisionFilters.kinds()},
	"etcdserverpb.RangeRequest.min_create_revision": {kinds: revisionFilters.kinds()},
	"etcdserverpb.RangeRequest.max_create_revision": {kinds: revisionFilters.kinds()},

	"etcdserverpb.PutRequest.key":          keySpec(keys),
	"etcdserverpb.PutRequest.value":        {kinds: valueSizes.lengths()},
	"etcdserverpb.PutRequest.lease":        {kinds: leases.kinds()},
	"etcdserverpb.PutRequest.prev_kv":      {kinds: boolKinds},
	"etcdserverpb.PutRequest.ignore_value": {kinds: boolKinds},
	"etcdserverpb.PutRequest.ignore_lease": {kinds: boolKinds},

	"etcdserverpb.DeleteRangeRequest.key":       keySpec(keys),
	"etcdserverpb.DeleteRangeRequest.range_end": rangeSpec(spans),
	"etcdserverpb.DeleteRangeRequest.prev_kv":   {kinds: boolKinds},

	"etcdserverpb.TxnRequest.compare": {kinds: comparisons.lengths()},
	"etcdserverpb.TxnRequest.success": {kinds: operations.lengths()},
	"etcdserverpb.TxnRequest.failure": {kinds: operations.lengths()},

	"etcdserverpb.Compare.result":          {kinds: enumKindsWithUnknown(4)},
	"etcdserverpb.Compare.target":          {kinds: enumKindsWithUnknown(5)},
	"etcdserverpb.Compare.key":             keySpec(keys),
	"etcdserverpb.Compare.range_end":       rangeSpec(spans),
	"etcdserverpb.Compare.version":         {kinds: versions.kinds()},
	"etcdserverpb.Compare.create_revision": {kinds: comparedRevisions.kinds()},
	"etcdserverpb.Compare.mod_revision":    {kinds: comparedRevisions.kinds()},
	"etcdserverpb.Compare.value":           {kinds: presenceKinds},
	"etcdserverpb.Compare.lease":           {kinds: comparedLeases.kinds()},

	"etcdserverpb.RequestOp.request_range":        {kinds: presenceKinds},
	"etcdserverpb.RequestOp.request_put":          {kinds: presenceKinds},
	"etcdserverpb.RequestOp.request_delete_range": {kinds: presenceKinds},
	"etcdserverpb.RequestOp.request_txn":          {kinds: presenceKinds},

	"etcdserverpb.CompactionRequest.revision": {kinds: compactions.kinds()},
	"etcdserverpb.CompactionRequest.physical": {kinds: boolKinds},

	// Maintenance and Cluster
	"etcdserverpb.AlarmRequest.action":            {kinds: enumKinds(3)},
	"etcdserverpb.AlarmRequest.memberID":          {kinds: presenceKinds},
	"etcdserverpb.AlarmRequest.alarm":             {kinds: enumKinds(3)},
	"etcdserverpb.HashKVRequest.revision":         {kinds: hashedRevisions.kinds()},
	"etcdserverpb.MemberListRequest.linearizable": {kinds: boolKinds},
	"etcdserverpb.MoveLeaderRequest.targetID":     {drawnIn: "sim/actor/membership.go"},
	"etcdserverpb.DowngradeRequest.action":        {drawnIn: "sim/actor/downgrader.go"},
	"etcdserverpb.DowngradeRequest.version":       {drawnIn: "sim/actor/downgrader.go"},
	"etcdserverpb.MemberAddRequest.peerURLs":      {drawnIn: "sim/actor/membership.go"},
	"etcdserverpb.MemberAddRequest.isLearner":     {drawnIn: "sim/actor/membership.go"},
	"etcdserverpb.MemberRemoveRequest.ID":         {drawnIn: "sim/actor/membership.go"},
	"etcdserverpb.MemberUpdateRequest.ID":         {drawnIn: "sim/actor/membership.go"},
	"etcdserverpb.MemberUpdateRequest.peerURLs":   {drawnIn: "sim/actor/membership.go"},
	"etcdserverpb.MemberPromoteRequest.ID":        {drawnIn: "sim/actor/membership.go"},

	// Lease
	"etcdserverpb.LeaseGrantRequest.ID":        {kinds: leaseIDs.kinds()},
	"etcdserverpb.LeaseGrantRequest.TTL":       {kinds: leaseTTLs.kinds()},
	"etcdserverpb.LeaseRevokeRequest.ID":       {kinds: revokedLeases.kinds()},
	"etcdserverpb.LeaseKeepAliveRequest.ID":    {drawnIn: "sim/actor/leaseprober.go"},
	"etcdserverpb.LeaseTimeToLiveRequest.ID":   {drawnIn: "sim/actor/leaseprober.go"},
	"etcdserverpb.LeaseTimeToLiveRequest.keys": {drawnIn: "sim/actor/leaseprober.go"},

	// Watch
	"etcdserverpb.WatchRequest.create_request":        {drawnIn: "sim/client/watchstream.go"},
	"etcdserverpb.WatchRequest.cancel_request":        {drawnIn: "sim/client/watchstream.go"},
	"etcdserverpb.WatchRequest.progress_request":      {drawnIn: "sim/client/watchstream.go"},
	"etcdserverpb.WatchCreateRequest.key":             keySpec(keys),
	"etcdserverpb.WatchCreateRequest.range_end":       rangeSpec(watchSpans),
	"etcdserverpb.WatchCreateRequest.start_revision":  {kinds: watchStarts.kinds()},
	"etcdserverpb.WatchCreateRequest.progress_notify": {kinds: boolKinds},
	"etcdserverpb.WatchCreateRequest.filters":         {kinds: filterKinds},
	"etcdserverpb.WatchCreateRequest.prev_kv":         {kinds: boolKinds},
	"etcdserverpb.WatchCreateRequest.watch_id":        {kinds: watchIDs.kinds()},
	"etcdserverpb.WatchCreateRequest.fragment":        {kinds: boolKinds},
	"etcdserverpb.WatchCancelRequest.watch_id":        {drawnIn: "sim/client/watcher.go"},

	// Locks and elections
	"v3lockpb.LockRequest.name":           {drawnIn: "sim/client/queue.go"},
	"v3lockpb.LockRequest.lease":          {drawnIn: "sim/client/queue.go"},
	"v3lockpb.UnlockRequest.key":          {drawnIn: "sim/client/queue.go"},
	"v3electionpb.CampaignRequest.name":   {drawnIn: "sim/client/queue.go"},
	"v3electionpb.CampaignRequest.lease":  {drawnIn: "sim/client/queue.go"},
	"v3electionpb.CampaignRequest.value":  {drawnIn: "sim/client/queue.go"},
	"v3electionpb.ProclaimRequest.leader": {drawnIn: "sim/client/queue.go"},
	"v3electionpb.ProclaimRequest.value":  {drawnIn: "sim/client/queue.go"},
	"v3electionpb.ResignRequest.leader":   {drawnIn: "sim/client/queue.go"},
	"v3electionpb.LeaderRequest.name":     {drawnIn: "sim/actor/candidate.go"},
	"v3electionpb.LeaderKey.name":         {drawnIn: "sim/actor/sharedlease.go"},
	"v3electionpb.LeaderKey.key":          {drawnIn: "sim/actor/sharedlease.go"},
	"v3electionpb.LeaderKey.rev":          {drawnIn: "sim/actor/sharedlease.go"},
	"v3electionpb.LeaderKey.lease":        {drawnIn: "sim/actor/sharedlease.go"},

	// detcd's own
	"detcd.v1.UsageRequest.prefix":           {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.UsageRequest.separator":        {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.UsageRequest.parts":            {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.UsageRequest.largest":          {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.FindRequest.pattern":           {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.FindRequest.prefix":            {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.FindRequest.from":              {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.FindRequest.limit":             {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.FindRequest.deleted":           {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.FindRequest.locks":             {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.FindRequest.ignore_case":       {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.HistoryRequest.key":            {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.HistoryRequest.before":         {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.HistoryRequest.limit":          {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.HistoryRequest.without_values": {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.ActivityRequest.seconds":       {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.ActivityRequest.others":        {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.ActivityRequest.events":        {drawnIn: "sim/actor/inspector.go"},
	"detcd.v1.ShadowCommand.action":          {drawnIn: "sim/scenario/migration/operator.go"},
	"detcd.v1.ShadowCommand.deadline_ms":     {drawnIn: "sim/scenario/migration/operator.go"},
	"detcd.v1.ShadowCommand.stopped_members": {drawnIn: "sim/scenario/migration/operator.go"},
	"detcd.v1.ShadowCommand.step":            {drawnIn: "sim/scenario/migration/operator.go"},
	"detcd.v1.ShadowCommand.bump_revision":   {drawnIn: "sim/scenario/migration/operator.go"},

	// Users and roles
	"etcdserverpb.AuthUserAddRequest.name":                      {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserAddRequest.password":                  {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserAddRequest.options":                   {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserAddRequest.hashedPassword":            {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserGetRequest.name":                      {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserDeleteRequest.name":                   {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserChangePasswordRequest.name":           {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserChangePasswordRequest.password":       {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserChangePasswordRequest.hashedPassword": {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserGrantRoleRequest.user":                {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserGrantRoleRequest.role":                {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserRevokeRoleRequest.name":               {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserRevokeRoleRequest.role":               {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleAddRequest.name":                      {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleGetRequest.role":                      {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleDeleteRequest.role":                   {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleGrantPermissionRequest.name":          {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleGrantPermissionRequest.perm":          {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleRevokePermissionRequest.role":         {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleRevokePermissionRequest.key":          {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleRevokePermissionRequest.range_end":    {drawnIn: "sim/actor/administrator.go"},
	"authpb.UserAddOptions.no_password":                         {drawnIn: "sim/actor/administrator.go"},
	"authpb.Permission.permType":                                {drawnIn: "sim/actor/administrator.go"},
	"authpb.Permission.key":                                     {drawnIn: "sim/actor/administrator.go"},
	"authpb.Permission.range_end":                               {drawnIn: "sim/actor/administrator.go"},
	"etcdserverpb.AuthenticateRequest.name":                     {drawnIn: "sim/client/identity.go"},
	"etcdserverpb.AuthenticateRequest.password":                 {drawnIn: "sim/client/identity.go"},
}

// fieldSpec gives the file that draws a field, if not in this package, and its kinds of values.
type fieldSpec struct {
	drawnIn string
	kinds   []valueKind
}

// valueKind is a kind of value that a field takes. matches recognizes it in a message from g.
type valueKind struct {
	name    string
	matches func(g *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool
}

// kinds returns a valueKind for each bucket.
func (d distribution) kinds() []valueKind {
	return d.kindsOf(func(v protoreflect.Value) int64 { return v.Int() })
}

// lengths is like kinds, for the length of a list or byte string.
func (d distribution) lengths() []valueKind {
	return d.kindsOf(func(v protoreflect.Value) int64 {
		if text, ok := v.Interface().([]byte); ok {
			return int64(len(text))
		}
		return int64(v.List().Len())
	})
}

func (d distribution) kindsOf(measure func(protoreflect.Value) int64) (all []valueKind) {
	for _, b := range d {
		all = append(all, valueKind{b.name, func(g *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
			lo, hi := b.bounds(g)
			got := measure(m.Get(f))
			return lo <= got && got <= hi
		}})
	}
	return all
}

// keySpec returns the spec of a key field.
func keySpec(f keyForms) (spec fieldSpec) {
	for _, form := range f {
		spec.kinds = append(spec.kinds, valueKind{form.name, func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
			return form.matches(m.Get(f).Bytes(), nil)
		}})
	}
	return spec
}

// rangeSpec returns the spec of a range_end field, whose range starts at the message's key.
func rangeSpec(f keyForms) (spec fieldSpec) {
	for _, form := range f {
		spec.kinds = append(spec.kinds, valueKind{form.name, func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
			return form.matches(m.Get(m.Descriptor().Fields().ByName("key")).Bytes(), m.Get(f).Bytes())
		}})
	}
	return spec
}

var boolKinds = []valueKind{
	{"no", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
		return !m.Get(f).Bool()
	}},
	{"yes", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
		return m.Get(f).Bool()
	}},
}

// presenceKinds are the kinds of a field that may be set or unset.
var presenceKinds = []valueKind{
	{"given", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool { return m.Has(f) }},
	{"not given", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool { return !m.Has(f) }},
}

// filterKinds are the kinds of a watch's filter list.
var filterKinds = []valueKind{
	{"none", hasFilters(0, false)}, {"one", hasFilters(1, false)}, {"two", hasFilters(2, false)}, {"one that is unknown", hasFilters(1, true)},
}

func hasFilters(n int, unknown bool) func(*Generator, protoreflect.Message, protoreflect.FieldDescriptor) bool {
	return func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
		l := m.Get(f).List()
		return l.Len() == n && (n == 0 || l.Get(0).Enum() > 1 == unknown)
	}
}

// enumKindsWithUnknown is enumKinds plus an undefined value.
func enumKindsWithUnknown(n int) []valueKind {
	return append(enumKinds(n), valueKind{"unknown", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
		return m.Get(f).Enum() >= protoreflect.EnumNumber(n)
	}})
}

// enumKinds returns a valueKind for each of an enum's n values.
func enumKinds(n int) (all []valueKind) {
	for i := range n {
		all = append(all, valueKind{"choice " + string(rune('0'+i)), func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
			return m.Get(f).Enum() == protoreflect.EnumNumber(i)
		}})
	}
	return all
}
