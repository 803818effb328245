package workload

import (
	"google.golang.org/protobuf/reflect/protoreflect"
)

// fields is the table of every field of every request of the API, and of the messages in them, with how it is drawn. Tests hold it to the protocol's own
// descriptors: a field that nobody draws has no place here, and fails. Where this package draws a field, they also make many requests, and want each kind of value that the
// entry promises.
//
// A field that another part of the simulator draws names the file. Who changes that draw can promise kinds, too.
var fields = map[protoreflect.FullName]how{
	// KV
	"etcdserverpb.RangeRequest.key":                 keyOf(keys),
	"etcdserverpb.RangeRequest.range_end":           rangeOf(spans),
	"etcdserverpb.RangeRequest.limit":               {kinds: limits.kinds()},
	"etcdserverpb.RangeRequest.revision":            {kinds: revisions.kinds()},
	"etcdserverpb.RangeRequest.sort_order":          {kinds: choices(3)},
	"etcdserverpb.RangeRequest.sort_target":         {kinds: choices(5)},
	"etcdserverpb.RangeRequest.serializable":        {kinds: flag},
	"etcdserverpb.RangeRequest.keys_only":           {kinds: flag},
	"etcdserverpb.RangeRequest.count_only":          {kinds: flag},
	"etcdserverpb.RangeRequest.min_mod_revision":    {kinds: bounds.kinds()},
	"etcdserverpb.RangeRequest.max_mod_revision":    {kinds: bounds.kinds()},
	"etcdserverpb.RangeRequest.min_create_revision": {kinds: bounds.kinds()},
	"etcdserverpb.RangeRequest.max_create_revision": {kinds: bounds.kinds()},

	"etcdserverpb.PutRequest.key":          keyOf(keys),
	"etcdserverpb.PutRequest.value":        {kinds: valueSizes.lengths()},
	"etcdserverpb.PutRequest.lease":        {kinds: leases.kinds()},
	"etcdserverpb.PutRequest.prev_kv":      {kinds: flag},
	"etcdserverpb.PutRequest.ignore_value": {kinds: flag},
	"etcdserverpb.PutRequest.ignore_lease": {kinds: flag},

	"etcdserverpb.DeleteRangeRequest.key":       keyOf(keys),
	"etcdserverpb.DeleteRangeRequest.range_end": rangeOf(spans),
	"etcdserverpb.DeleteRangeRequest.prev_kv":   {kinds: flag},

	"etcdserverpb.TxnRequest.compare": {kinds: comparisons.lengths()},
	"etcdserverpb.TxnRequest.success": {kinds: operations.lengths()},
	"etcdserverpb.TxnRequest.failure": {kinds: operations.lengths()},

	"etcdserverpb.Compare.result":          {kinds: choices(4)},
	"etcdserverpb.Compare.target":          {kinds: choices(5)},
	"etcdserverpb.Compare.key":             keyOf(keys),
	"etcdserverpb.Compare.range_end":       rangeOf(spans),
	"etcdserverpb.Compare.version":         {kinds: versions.kinds()},
	"etcdserverpb.Compare.create_revision": {kinds: comparedRevisions.kinds()},
	"etcdserverpb.Compare.mod_revision":    {kinds: comparedRevisions.kinds()},
	"etcdserverpb.Compare.value":           {kinds: given},
	"etcdserverpb.Compare.lease":           {kinds: comparedLeases.kinds()},

	"etcdserverpb.RequestOp.request_range":        {kinds: given},
	"etcdserverpb.RequestOp.request_put":          {kinds: given},
	"etcdserverpb.RequestOp.request_delete_range": {kinds: given},
	"etcdserverpb.RequestOp.request_txn":          {kinds: given},

	"etcdserverpb.CompactionRequest.revision": {kinds: compactions.kinds()},
	"etcdserverpb.CompactionRequest.physical": {kinds: flag},

	// Maintenance and Cluster
	"etcdserverpb.AlarmRequest.action":            {kinds: known(3)},
	"etcdserverpb.AlarmRequest.memberID":          {kinds: given},
	"etcdserverpb.AlarmRequest.alarm":             {kinds: known(3)},
	"etcdserverpb.HashKVRequest.revision":         {kinds: hashedRevisions.kinds()},
	"etcdserverpb.MemberListRequest.linearizable": {kinds: flag},
	"etcdserverpb.MoveLeaderRequest.targetID":     {by: "sim/actor/steward.go"},
	"etcdserverpb.DowngradeRequest.action":        {by: "sim/actor/downgrader.go"},
	"etcdserverpb.DowngradeRequest.version":       {by: "sim/actor/downgrader.go"},
	"etcdserverpb.MemberAddRequest.peerURLs":      {by: "sim/actor/steward.go"},
	"etcdserverpb.MemberAddRequest.isLearner":     {by: "sim/actor/steward.go"},
	"etcdserverpb.MemberRemoveRequest.ID":         {by: "sim/actor/steward.go"},
	"etcdserverpb.MemberUpdateRequest.ID":         {by: "sim/actor/steward.go"},
	"etcdserverpb.MemberUpdateRequest.peerURLs":   {by: "sim/actor/steward.go"},
	"etcdserverpb.MemberPromoteRequest.ID":        {by: "sim/actor/steward.go"},

	// Lease
	"etcdserverpb.LeaseGrantRequest.ID":        {kinds: leaseIDs.kinds()},
	"etcdserverpb.LeaseGrantRequest.TTL":       {kinds: leaseSeconds.kinds()},
	"etcdserverpb.LeaseRevokeRequest.ID":       {kinds: revokedLeases.kinds()},
	"etcdserverpb.LeaseKeepAliveRequest.ID":    {by: "sim/actor/stranger.go"},
	"etcdserverpb.LeaseTimeToLiveRequest.ID":   {by: "sim/actor/stranger.go"},
	"etcdserverpb.LeaseTimeToLiveRequest.keys": {by: "sim/actor/stranger.go"},

	// Watch
	"etcdserverpb.WatchRequest.create_request":        {by: "sim/client/watchstream.go"},
	"etcdserverpb.WatchRequest.cancel_request":        {by: "sim/client/watchstream.go"},
	"etcdserverpb.WatchRequest.progress_request":      {by: "sim/client/watchstream.go"},
	"etcdserverpb.WatchCreateRequest.key":             keyOf(keys),
	"etcdserverpb.WatchCreateRequest.range_end":       rangeOf(watchSpans),
	"etcdserverpb.WatchCreateRequest.start_revision":  {kinds: watchStarts.kinds()},
	"etcdserverpb.WatchCreateRequest.progress_notify": {kinds: flag},
	"etcdserverpb.WatchCreateRequest.filters":         {kinds: filters},
	"etcdserverpb.WatchCreateRequest.prev_kv":         {kinds: flag},
	"etcdserverpb.WatchCreateRequest.watch_id":        {kinds: watchIDs.kinds()},
	"etcdserverpb.WatchCreateRequest.fragment":        {kinds: flag},
	"etcdserverpb.WatchCancelRequest.watch_id":        {by: "sim/client/watcher.go"},

	// Locks and elections
	"v3lockpb.LockRequest.name":           {by: "sim/client/queue.go"},
	"v3lockpb.LockRequest.lease":          {by: "sim/client/queue.go"},
	"v3lockpb.UnlockRequest.key":          {by: "sim/client/queue.go"},
	"v3electionpb.CampaignRequest.name":   {by: "sim/client/queue.go"},
	"v3electionpb.CampaignRequest.lease":  {by: "sim/client/queue.go"},
	"v3electionpb.CampaignRequest.value":  {by: "sim/client/queue.go"},
	"v3electionpb.ProclaimRequest.leader": {by: "sim/client/queue.go"},
	"v3electionpb.ProclaimRequest.value":  {by: "sim/client/queue.go"},
	"v3electionpb.ResignRequest.leader":   {by: "sim/client/queue.go"},
	"v3electionpb.LeaderRequest.name":     {by: "sim/actor/candidate.go"},
	"v3electionpb.LeaderKey.name":         {by: "sim/actor/sharer.go"},
	"v3electionpb.LeaderKey.key":          {by: "sim/actor/sharer.go"},
	"v3electionpb.LeaderKey.rev":          {by: "sim/actor/sharer.go"},
	"v3electionpb.LeaderKey.lease":        {by: "sim/actor/sharer.go"},

	// detcd's own
	"detcd.v1.UsageRequest.prefix":           {by: "sim/actor/inquirer.go"},
	"detcd.v1.UsageRequest.separator":        {by: "sim/actor/inquirer.go"},
	"detcd.v1.UsageRequest.parts":            {by: "sim/actor/inquirer.go"},
	"detcd.v1.UsageRequest.largest":          {by: "sim/actor/inquirer.go"},
	"detcd.v1.FindRequest.pattern":           {by: "sim/actor/inquirer.go"},
	"detcd.v1.FindRequest.prefix":            {by: "sim/actor/inquirer.go"},
	"detcd.v1.FindRequest.from":              {by: "sim/actor/inquirer.go"},
	"detcd.v1.FindRequest.limit":             {by: "sim/actor/inquirer.go"},
	"detcd.v1.FindRequest.deleted":           {by: "sim/actor/inquirer.go"},
	"detcd.v1.FindRequest.ignore_case":       {by: "sim/actor/inquirer.go"},
	"detcd.v1.HistoryRequest.key":            {by: "sim/actor/inquirer.go"},
	"detcd.v1.HistoryRequest.before":         {by: "sim/actor/inquirer.go"},
	"detcd.v1.HistoryRequest.limit":          {by: "sim/actor/inquirer.go"},
	"detcd.v1.HistoryRequest.without_values": {by: "sim/actor/inquirer.go"},
	"detcd.v1.ActivityRequest.seconds":       {by: "sim/actor/inquirer.go"},
	"detcd.v1.ActivityRequest.others":        {by: "sim/actor/inquirer.go"},
	"detcd.v1.ShadowCommand.action":          {by: "sim/shadow/operator.go"},
	"detcd.v1.ShadowCommand.deadline_ms":     {by: "sim/shadow/operator.go"},
	"detcd.v1.ShadowCommand.stopped_members": {by: "sim/shadow/operator.go"},
	"detcd.v1.ShadowCommand.step":            {by: "sim/shadow/operator.go"},
	"detcd.v1.ShadowCommand.bump_revision":   {by: "sim/shadow/operator.go"},

	// Users and roles
	"etcdserverpb.AuthUserAddRequest.name":                      {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserAddRequest.password":                  {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserAddRequest.options":                   {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserAddRequest.hashedPassword":            {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserGetRequest.name":                      {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserDeleteRequest.name":                   {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserChangePasswordRequest.name":           {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserChangePasswordRequest.password":       {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserChangePasswordRequest.hashedPassword": {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserGrantRoleRequest.user":                {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserGrantRoleRequest.role":                {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserRevokeRoleRequest.name":               {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthUserRevokeRoleRequest.role":               {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleAddRequest.name":                      {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleGetRequest.role":                      {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleDeleteRequest.role":                   {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleGrantPermissionRequest.name":          {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleGrantPermissionRequest.perm":          {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleRevokePermissionRequest.role":         {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleRevokePermissionRequest.key":          {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthRoleRevokePermissionRequest.range_end":    {by: "sim/actor/administrator.go"},
	"authpb.UserAddOptions.no_password":                         {by: "sim/actor/administrator.go"},
	"authpb.Permission.permType":                                {by: "sim/actor/administrator.go"},
	"authpb.Permission.key":                                     {by: "sim/actor/administrator.go"},
	"authpb.Permission.range_end":                               {by: "sim/actor/administrator.go"},
	"etcdserverpb.AuthenticateRequest.name":                     {by: "sim/client/identity.go"},
	"etcdserverpb.AuthenticateRequest.password":                 {by: "sim/client/identity.go"},
}

// how says how a field is drawn: by whom, if not by this package, and what kinds of values it takes.
type how struct {
	by    string
	kinds []kind
}

// kind is a kind of value that a field takes. has recognizes it in a message that g has made.
type kind struct {
	name string
	has  func(g *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool
}

// kinds are the parts of a number.
func (n number) kinds() []kind {
	return n.kindsOf(func(v protoreflect.Value) int64 { return v.Int() })
}

// lengths are the parts of a number that says how long a list or a text is.
func (n number) lengths() []kind {
	return n.kindsOf(func(v protoreflect.Value) int64 {
		if text, ok := v.Interface().([]byte); ok {
			return int64(len(text))
		}
		return int64(v.List().Len())
	})
}

func (n number) kindsOf(of func(protoreflect.Value) int64) (all []kind) {
	for _, p := range n {
		all = append(all, kind{p.name, func(g *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
			least, most := p.within(g)
			got := of(m.Get(f))
			return least <= got && got <= most
		}})
	}
	return all
}

// keyOf are the forms of a key.
func keyOf(f forms) (h how) {
	for _, one := range f {
		h.kinds = append(h.kinds, kind{one.name, func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
			return one.is(m.Get(f).Bytes(), nil)
		}})
	}
	return h
}

// rangeOf are the forms of a range that ends with a field, and begins with the key beside it.
func rangeOf(f forms) (h how) {
	for _, one := range f {
		h.kinds = append(h.kinds, kind{one.name, func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
			return one.is(m.Get(m.Descriptor().Fields().ByName("key")).Bytes(), m.Get(f).Bytes())
		}})
	}
	return h
}

var flag = []kind{
	{"no", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
		return !m.Get(f).Bool()
	}},
	{"yes", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
		return m.Get(f).Bool()
	}},
}

// given is a field of which the request has one or another.
var given = []kind{
	{"given", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool { return m.Has(f) }},
	{"not given", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool { return !m.Has(f) }},
}

// filters are the numbers and kinds of a watch's filters.
var filters = []kind{
	{"none", filtered(0, false)}, {"one", filtered(1, false)}, {"two", filtered(2, false)}, {"one that is unknown", filtered(1, true)},
}

func filtered(n int, unknown bool) func(*Generator, protoreflect.Message, protoreflect.FieldDescriptor) bool {
	return func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
		l := m.Get(f).List()
		return l.Len() == n && (n == 0 || l.Get(0).Enum() > 1 == unknown)
	}
}

// choices are those of an enumeration of n, and one that is unknown.
func choices(n int) []kind {
	return append(known(n), kind{"unknown", func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
		return m.Get(f).Enum() >= protoreflect.EnumNumber(n)
	}})
}

// known are the choices of an enumeration of n.
func known(n int) (all []kind) {
	for i := range n {
		all = append(all, kind{"choice " + string(rune('0'+i)), func(_ *Generator, m protoreflect.Message, f protoreflect.FieldDescriptor) bool {
			return m.Get(f).Enum() == protoreflect.EnumNumber(i)
		}})
	}
	return all
}
