package skips

// ceilings limit in how many of 1,000 runs an exemption may apply: of whole runs, and of any one
// kind of focused run. Each allows for the variance of MinRuns seeds. Only one that follows from a
// run's setup alone may apply in every run; the Percent of its check's floor limits it. Never raise
// a ceiling to make a batch pass.
var ceilings = map[Exemption]struct{ whole, focused uint64 }{
	Removed:            {460, 510},
	PeersUnavailable:   {220, 70},
	Wiped:              {520, 220},
	Corrupt:            {490, 120},
	OldCopy:            {190, 20},
	OlderBuild:         {60, 100},
	DiskError:          {330, 810},
	SpooledSnapshot:    {30, 270},
	FullAtFirstStart:   {20, 30},
	OperatorError:      {240, 110},
	CorruptMemory:      {170, 20},
	OtherHistory:       {110, 20},
	Unsurvivable:       {610, 330},
	UnsafeOldCopy:      {70, 30},
	UndetectableDamage: {20, 20},
	RequestedLoss:      {100, 20},
	AllDisksLost:       {200, 20},
	UnopposedCopy:      {30, 20},
	LostCluster:        {60, 30},
	DamagedImage:       {390, 230},
	UnreadyVoter:       {260, 330},
	UnreadyRemainder:   {260, 150},
	ForcedImageRefused: {110, 230},
	DamagedValue:       {70, 50},
	WrongClock:         {190, 260},
	RetentionGap:       {130, 20},
	BackupGap:          {170, 270},
	ForcedCommit:       {200, 20},
	MemberRequest:      {900, 820},
	BeyondPorcupine:    {1000, 1000},
	SearchLimit:        {200, 200},
	SuccessorCluster:   {510, 20},
	LateAttach:         {160, 60},
	StuckAlarm:         {20, 20},
	ExpiredToken:       {70, 20},
	UnknownKey:         {130, 60},
	ErraticMember:      {110, 80},
	SlowConnection:     {20, 20},
	HungCompaction:     {20, 20},
	DistantLeader:      {20, 20},
	SeveralFaulty:      {20, 20},
	CutFromLeader:      {130, 210},
	WriteInSnapshot:    {20, 20},
	NoPreVote:          {50, 20},
	LateTerm:           {20, 20},
	RefusedProbe:       {340, 20},
	StalledDisk:        {20, 20},
	UnboundedWait:      {30, 60},
	LeaderChange:       {20, 20},
	Backpressure:       {20, 20},
	ShortTenure:        {200, 300},
	BusyCollector:      {720, 710},
	EndedReaders:       {20, 20},
	Stranded:           {20, 20},
	AbsentMember:       {20, 20},
	NotReached:         {30, 20},
}

// ceiling is 0 for an exemption without a row, so its first use fails a batch.
func (e Exemption) ceiling(kind string) uint64 {
	if kind == "" {
		return ceilings[e].whole
	}
	return ceilings[e].focused
}
