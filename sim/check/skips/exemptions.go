package skips

// This file has every exemption. A new one needs a limit that the manual states: if the product
// has no such limitation, a failing seed is a bug in the product or in the simulator.

// A member may exit, or refuse to start.
var (
	Removed = exemption("removed member",
		"it exits once it learns of its removal")
	PeersUnavailable = exemption("join without peers",
		"a joining member's peers are away or lag, so it retries")
	Wiped = exemption("wiped member",
		"it must refuse its old id; the operator replaces it")
	Corrupt = exemption("damaged disk",
		"the member names the damage; the operator replaces it")
	OldCopy = exemption("old copy",
		"the member exits if it finds its data stale; the operator replaces it")
	OlderBuild = exemption("older build",
		"a rolled back or absent member cannot read the raised format")
	DiskError = exemption("disk error",
		"the member exits with an I/O error of an operation that fault.fatalErrors lists")
	SpooledSnapshot = exemption("spooled snapshot",
		"the member restarts, as its old and new state do not fit in memory together")
	FullAtFirstStart = exemption("full disk at first start",
		"a new member needs space for its lineage file")
	OperatorError = exemption("operator error",
		"the refusal must name a step that helps, within eight starts")
	CorruptMemory = exemption("corrupt memory",
		"the member's state is not compared; it must find out, and exit")
	OtherHistory = exemption("other history",
		"a damaged survivor must not be repaired from a second history")
)

// A fault is changed, as the product does not guarantee to survive it.
var (
	Unsurvivable = exemption("unsurvivable fault",
		"the draw passes over damage or a removal that could cost the quorum or fork the log")
	UnsafeOldCopy = exemption("unsafe old copy",
		"a scenario withholds an undetectable copy, which could break a promise")
	UndetectableDamage = exemption("undetectable damage",
		"zeroes in the WAL's last second look torn; the whole WAL is lost")
)

// An acknowledged write may be lost. docs/limitations.md lists these cases under "Data loss".
var (
	RequestedLoss = exemption("requested loss",
		"the operator restores, forces or accepts data that lacks the newest writes")
	AllDisksLost = exemption("all initial disks lost",
		"each initial member starts empty, which looks like a first start")
	UnopposedCopy = exemption("unopposed old copy",
		"a fault keeps each voter that has the writes from responding to an old copy")
)

// A safety check is skipped or relaxed.
var (
	DamagedImage = exemption("damaged disk image",
		"only the member's own start judges a damaged disk")
	UnreadyVoter = exemption("unready voter",
		"an image is damaged or uninitialized")
	UnreadyRemainder = exemption("unready remaining voter",
		"as a member leaves, the image of another is damaged or uninitialized")
	ForcedImageRefused = exemption("forced image refused",
		"its log does not list the member, or lacks a value")
	DamagedValue = exemption("damaged value",
		"a member with a damaged value file may fail to read a value")
	WrongClock = exemption("wrong wall clock",
		"a restore by time may be refused, or give any past state")
	RetentionGap = exemption("retention gap",
		"history is lost before a received snapshot, to corruption, or on a full disk")
	BackupGap = exemption("backup gap",
		"a leader's WAL lacked the entries, for a snapshot, a bad disk or too long a backlog")
	ForcedCommit = exemption("forced commit",
		"a recovery commits the survivor's log without a quorum")
	MemberRequest = exemption("member's request",
		"lock keys, alarms and floods have no caller")
	BeyondPorcupine = exemption("beyond porcupine",
		"every workload has requests outside its model; the log replay checks them")
	SearchLimit = exemption("search limit",
		"porcupine's search reaches its limit; the log replay checks it")
	SuccessorCluster = exemption("successor cluster",
		"sequels and migrations have their own checks, without porcupine")
	LateAttach = exemption("late attach",
		"a compaction may end an idle watch that began amid too many events")
	StuckAlarm = exemption("stuck member's alarm",
		"the leader clears the NOSPACE alarm of a member that has long taken no entry")
	ExpiredToken = exemption("expired token",
		"a token that may have expired may be refused")
	UnknownKey = exemption("unknown signing key",
		"a token is refused after the upgrade to format 15, or its issuer's removal or eighth restart")
)

// A client is not served in time, although a quorum works. Each of these needs a measurement that
// etcd does no better, and a line in the manual: sim/DESIGN.md lists both.
var (
	ErraticMember = exemption("erratic member",
		"a member outside the core loses some of its messages")
	SlowConnection = exemption("slow connection",
		"only one class of a member's messages is delayed, which heartbeats may not show")
	HungCompaction = exemption("hung compaction",
		"a member whose snapshot writes hang keeps NOSPACE raised, and is stopped")
	DistantLeader = exemption("distant leader",
		"a call may time out while the leader's round trip exceeds half the election timeout")
	SeveralFaulty = exemption("several faulty members",
		"the healthy ones must serve, but a call at a faulty one may fail")
	CutFromLeader = exemption("cut from the leader",
		"a leader that may stay is cut off or distant from a healthy member, which serves nothing")
	WriteInSnapshot = exemption("write in a snapshot",
		"a member that receives a forwarded write within a snapshot does not learn its result")
	NoPreVote = exemption("no pre-vote",
		"a member outside the core disrupts the leader, and is stopped")
	StalledDisk = exemption("stalled disk",
		"a member whose fsync took an election timeout may refuse reads")
)

// A liveness check gives no verdict, as the run has not met its precondition.
var (
	LostCluster = exemption("lost cluster",
		"random damage has cost the quorum, so a disaster runbook replaces the later phases")
	LateTerm = exemption("late term",
		"a higher term from the time of the faults arrives late; the check starts over")
	RefusedProbe = exemption("refused probe",
		"an alarm, a new password or a full queue refuses it in time")
	UnboundedWait = exemption("unbounded wait",
		"physical compactions and value repairs have no deadline in faults")
	LeaderChange = exemption("leader change",
		"the scenario's bound holds for one leader only")
	Backpressure = exemption("tiny backpressure limit",
		"one unwritten value makes a follower drop entries until the next heartbeat")
	ShortTenure = exemption("short tenure",
		"a lease expires late, as no leader could commit for long enough")
	BusyCollector = exemption("busy collector",
		"a slow, full or damaged disk, or a snapshot, delays the collection")
	EndedReaders = exemption("ended readers",
		"a shortage first ends the readers of compacted versions, and the alarm waits for up to 10 s")
	Stranded = exemption("stranded member",
		"a removed member's peers are all gone, so none can tell it")
	AbsentMember = exemption("absent member",
		"the format is not raised while a member is down")
	NotReached = exemption("state not reached",
		"the scenario found no suitable key, lease or moment")
)
