package main

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/netio/server"
)

// advised finds what a message tells its reader to run: a command of detcd's between ` marks, or a
// flag for the next start.
var advised = regexp.MustCompile("`(detcd|detcdctl|detcdutl) [^`]*`|--(repair-from-peers|force-new-cluster|compare-with|drop-lost-keys|to-entry)\\b")

// toldIn returns what the messages of a file tell their readers to run. A message is a text that
// the program can print: so help texts count, and comments do not.
func toldIn(t *testing.T, path string) (all []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(file, func(n ast.Node) bool {
		e, ok := n.(ast.Expr)
		if !ok {
			return true
		}
		text, isText := textOf(e)
		for _, found := range advised.FindAllString(text, -1) {
			all = append(all, strings.Trim(found, "`"))
		}
		return !isText // its parts have been looked at
	})
	return all
}

// textOf is the text of a string, or of a sum of strings, in which %s stands for what is no
// literal.
func textOf(e ast.Expr) (text string, ok bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		return text, e.Kind == token.STRING && err == nil
	case *ast.BinaryExpr:
		if e.Op != token.ADD {
			return "", false
		}
		left, a := textOf(e.X)
		right, b := textOf(e.Y)
		if !a && !b {
			return "", false
		}
		if !a {
			left = "%s"
		}
		if !b {
			right = "%s"
		}
		return left + right, true
	}
	return "", false
}

// advice is a command, or a flag, that messages name, and the test that gives it in the very state
// in which it is named.
type advice struct {
	file string // where the message is made
	what string // the command as the message has it, or the flag
	when string // the state that leads to the message
	test string // folder of the package, and the test's name
}

// allAdvice has a line for each message with a command.
var allAdvice = []advice{
	{"cmd/detcd/migrate.go", "detcd migrate record", "a comparison lacks etcd's answers",
		"cmd/detcd TestMigrate_ComparesAccessWithStockEtcd"},
	{"node/storage/datadir/setaside.go", "detcdutl set-aside", "it was interrupted",
		"netio/disk TestSetAside_SurvivesACrashAtEachStep"},
	{"cmd/detcd/main.go", "--repair-from-peers", "a member can't start with its data: its whole command is printed", "cmd/detcd TestRepairCommand_IsForAShell"},
	{"cmd/detcdutl/import.go", "--compare-with", "help", "cmd/detcdutl TestBeginningFromAMemberThatLags"},
	{"cmd/detcdutl/recover.go", "--compare-with", "help", "cmd/detcdutl TestBeginningFromAMemberThatLags"},
	{"cmd/detcdutl/restore.go", "--compare-with", "help", "cmd/detcdutl TestBeginningFromAMemberThatLags"},
	{"node/storage/datadir/guard.go", "detcdutl import --from %s --data-dir NEW", "a start on a directory of etcd's that it can't take over", "cmd/detcdutl TestAdvice_OfDirectoriesThatAreRefused"},
	{"node/storage/datadir/guard.go", "detcdctl make-mirror --endpoints=ETCD DETCD", "the same, while etcd runs", "internal/e2e TestPages_FromEtcd"},
	{"node/boot/join.go", "detcdctl member add NAME --peer-urls=%s", "a member joins that was not added", "netio/server TestRefusals_WhatTheyNameByHandHelps"},
	{"node/boot/compare.go", "detcdctl member add", "the flags found another cluster than the one that runs", "netio/server TestRefusals_WhatTheyNameByHandHelps"},
	{"node/boot/compare.go", "--repair-from-peers", "the same, and that one knows the member, which has lost its data", "netio/server TestRepairFromPeers_AfterRefusedStarts"},
	{"netio/server/recorder/problems.go", "detcdctl alarm disarm", "members differ, and none is in the majority; or space is short", "internal/e2e TestPages_Corruption"},
	{"netio/server/recorder/problems.go", "--repair-from-peers", "a member differs from the majority", "internal/e2e TestCorruption_AMemberWithAWrongStateIsReplaced"},
	{"netio/server/recorder/problems.go", "detcdctl snapshot save FILE --consistency=s", "the files of a member were moved away", "cmd/detcdctl TestSnapshotSave_AtAMemberThatLags"},
	{"node/api/call/snapshot.go", "detcdctl snapshot save FILE --consistency=s",
		"a member with a leader cannot catch up", "cmd/detcdctl TestSnapshotSave_AtAMemberThatLags"},
	{"netio/server/recorder/problems.go", "detcdctl report", "the event loop is stuck", "cmd/detcdctl TestReport_OfAMemberThatIsStuck"},
	{"netio/server/recorder/problems.go", "detcdctl top --cluster", "the bucket for backups is dead", "internal/e2e TestBucket_DiesAndCatchesUp"},
	{"netio/bitnami/environment.go", "detcdctl user passwd root", "root's stored password has the file's trailing space", "netio/bitnami TestAdvice_OfAPasswordWithSpaces"},
	{"netio/apiserver/web/ui.go", "detcdctl ui", "a member serves no page", "internal/e2e TestAdvice_OfAMemberWithoutThePage"},
	{"cmd/detcdctl/snapshot.go", "detcdutl snapshot %s", "a subcommand of etcdctl 3.5 is used", "cmd/detcdctl TestMistakenCommands_PointToTheRightOne"},
	{"cmd/detcdctl/restoreadvice.go", "detcdutl restore --from DIR", "the revision to restore is compacted", "internal/e2e TestAdvice_OfARestoreThatComesTooLate"},
	{"cmd/detcdctl/restoreadvice.go", "detcdctl restore --from BUCKET|FILE", "the same",
		"cmd/detcdctl TestRestoreFrom_Bucket"},
	{"netio/disk/offlinedir/read.go", "detcdctl snapshot save", "member/snap/db is taken for a backup", "internal/e2e TestAdvice_OfTheGuardAndOfATakeover"},
	{"netio/server/recorder/quota.go", "detcdctl alarm disarm", "a large write was rejected",
		"internal/e2e TestNoSpace_TopsAdviceLeadsToTheCause"},
	{"netio/server/recorder/quota.go", "detcdctl top --cluster", "another member has raised NOSPACE",
		"internal/e2e TestNoSpace_TopsAdviceLeadsToTheCause"},
	{"node/boot/takeover.go", "detcdctl alarm disarm", "data of a frozen etcd was restored", "internal/e2e TestTakeover_NotOfAShadowsSource"},
	{"node/boot/takeover.go", "detcdutl export", "a directory of etcd was taken over", "internal/e2e TestAdvice_OfTheGuardAndOfATakeover"},
	{"netio/server/corruptcheck.go", "detcdctl endpoint hashkv --cluster", "members have other keys", "internal/e2e TestPages_Corruption"},
	{"node/offline/advice.go", "detcdutl restore --from %s --data-dir %s --to-revision %d%s", "a damaged log, of a member that is alone, or whose others are lost", "cmd/detcdutl TestDamagedAlone_EachWayNamesTheOneThatSavesTheRest"},
	{"node/offline/advice.go", "detcdutl snapshot restore FILE --data-dir NEW", "the same, and nothing is intact", "cmd/detcdutl TestAdvice_OfDirectoriesThatAreRefused"},
	{"node/offline/advice.go", "--drop-lost-keys", "values are damaged", "cmd/detcdutl TestLostValues_AreNamedAndDroppedWhenToldTo"},
	{"node/integrity/pause.go", "detcdutl restore --from DATA-DIR --data-dir NEW-DIR --to-revision %[4]d --drop-lost-keys", "an old entry depends on a value that is lost", "cmd/detcdutl TestLostValues_NoCommandGuessesWhatAnEntryHasDone"},
	{"node/boot/refusal.go", "detcdctl member add", "a member with its data was removed by somebody", "netio/server TestRefusals_WhatTheyNameByHandHelps"},
	{"node/boot/refusal.go", "--repair-from-peers", "a member's data is damaged, or its log is gone", "netio/server TestRepairFromPeers_AfterRefusedStarts"},
	{"node/boot/stale.go", "--repair-from-peers", "an earlier start found the data missing", "internal/e2e TestVerdict_IsRepairedAfterThePeersWereRestored"},
	{"node/core/errors.go", "--repair-from-peers", "the data is an old copy", "internal/e2e TestOldCopy_StaysRefusedAndLosesNoWrite"},
	{"node/boot/repair.go", "--repair-from-peers", "a part of the data directory is gone", "netio/server TestRepairFromPeers_AfterRefusedStarts"},
	{"node/boot/repair.go", "detcdctl member add", "a damaged member was removed by somebody", "netio/server TestRefusals_WhatTheyNameByHandHelps"},
	{"node/boot/legacy.go", "detcdctl member list", "a repair was cut off, and its flag is dropped",
		"netio/server TestRepairFromPeers_CutOffBesideTheOldLog"},
	{"node/boot/start.go", "detcd --data-dir %s", "the directory is the Dir of an embedded member",
		"embed TestServer_DoesNotBootstrapBesideAnEmbeddedMember"},
	{"node/boot/force.go", "--force-new-cluster", "the flag was carried out, and is to be dropped", "internal/e2e TestForceNewCluster"},
	{"node/boot/recovery.go", "--force-new-cluster", "it is given beside --recover",
		"internal/e2e/runbook TestQuorumLoss_WithForceNewCluster"},
	{"node/membership/history.go", "--force-new-cluster",
		"a wiped first member has bootstrapped again", "netio/server TestFirstMember_IsWiped"},
	{"node/offline/compare.go", "--compare-with", "a cluster is begun with the data of one of several members", "cmd/detcdutl TestBeginningFromAMemberThatLags"},
	{"node/integrity/hashcheck.go", "detcdctl alarm disarm", "members differ, and none is in the majority", "internal/e2e TestPages_Corruption"},
	{"node/backup/uploader.go", "detcdutl backup list", "entries have left the log unshipped", "cmd/detcdutl TestBackup_AGapIsListed"},
	{"node/request/floor.go", "detcdctl upgrade finish", "the leader keeps too old a format",
		"node TestFloor_AFollowerSaysWhyItCannotServe"},
	{"node/offline/archivefork.go", "--to-entry", "a series of bucket format 1 has forked",
		"node TestUploaded_AnUnlinkedBranchRestoresToTheEndOfAnObject"},
	{"node/offline/archiverestore.go", "--to-entry", "an object is bad or missing", "cmd/detcdutl TestBackup_OfARealMember"},
	{"cmd/internal/backups/history.go", "detcdutl backup verify",
		"a replay contradicts a state hash", "cmd/detcdctl TestHistoryFrom_FailsAfterAHashMismatch"},
	{"cmd/detcdctl/restorebackup.go", "--to-entry", "two targets are given",
		"cmd/detcdctl TestRestoreFrom_Bucket"},
	{"cmd/detcdutl/backuprestore.go", "--to-entry", "further members are to get the same state", "cmd/detcdutl TestBackup_OfARealMember"},
	{"node/boot/legacy.go", "--repair-from-peers", "a repair before format 13 was interrupted",
		"netio/server TestRepairFromPeers_CutOffBesideTheOldLog"},
	{"node/membership/bootstrap.go", "--repair-from-peers", "a member has lost its data", "netio/server TestRepairFromPeers_AfterRefusedStarts"},
	{"node/membership/bootstrap.go", "detcdctl member remove %x", "the same, by hand", "netio/server TestRefusals_WhatTheyNameByHandHelps"},
	{"node/membership/bootstrap.go", "detcdctl member add NAME --learner --peer-urls=URL", "the same, by hand", "netio/server TestRefusals_WhatTheyNameByHandHelps"},
	{"node/membership/bootstrap.go", "detcdctl member promote ID", "the same, by hand", "netio/server TestRefusals_WhatTheyNameByHandHelps"},
	{"netio/server/recorder/problems.go", "detcdctl follow status", "a shadow copies, lags, is being promoted, or has stopped", "cmd/detcdctl TestFollow_FromTheCopyToThePromotion"},
	{"statemachine/shadow.go", "detcdctl follow status", "a shadow is read while it copies", "cmd/detcdctl TestFollow_FromTheCopyToThePromotion"},
	{"statemachine/shadow.go", "detcdutl export", "a promotion is called off too late", "internal/e2e TestPages_Shadow"},
	{"statemachine/shadowstate.go", "detcdctl follow abort", "the source has an alarm that was left", "cmd/detcdctl TestFollow_AnAlarmThatWasLeftIsLifted"},
	{"node/shadow/shadow.go", "detcdctl follow promote", "a shadow's member is started without --follow", "cmd/detcdctl TestFollow_TheFlagGoesAfterThePromotion"},
}

// Whoever reads a message is often in trouble, and does what it says. So each command that a
// message names is tried by a test, in the state that leads to that message.
func TestAdvice_EachCommandOfAMessageIsTried(t *testing.T) {
	root := filepath.Join("..", "..")
	told := map[advice]bool{} // file and what
	for _, folder := range []string{"cmd", "netio", "node", "statemachine"} {
		if err := filepath.WalkDir(filepath.Join(root, folder), func(path string, e fs.DirEntry, err error) error {
			if err == nil && (e.Name() == "detcd-torture" || e.Name() == "runbook") { // test harnesses
				return fs.SkipDir
			}
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				file, _ := filepath.Rel(root, path)
				for _, what := range toldIn(t, path) {
					told[advice{file: filepath.ToSlash(file), what: what}] = true
				}
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	for _, a := range allAdvice {
		folder, test, _ := strings.Cut(a.test, " ")
		if !hasTest(t, filepath.Join(root, folder), test) {
			t.Errorf("there is no test %s in %s any more, which tried `%s` of %s: name another one in allAdvice (cmd/detcdutl/advice_test.go)", test, folder, a.what, a.file)
		}
		key := advice{file: a.file, what: a.what}
		if !told[key] {
			t.Errorf("no message of %s names `%s` any more: take its line out of allAdvice (cmd/detcdutl/advice_test.go)", a.file, a.what)
		}
		delete(told, key)
	}
	for a := range told {
		t.Errorf("a message of %s tells its reader to use `%s`. Write a test that brings about the state in which the message comes, and does there what it says. "+
			"Then add a line to allAdvice (cmd/detcdutl/advice_test.go):\n\t{%q, %q, \"THE STATE\", \"FOLDER TestNAME\"},", a.file, a.what, a.file, a.what)
	}
}

func hasTest(t *testing.T, folder, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(files, func(path string) bool {
		text, err := os.ReadFile(path)
		return err == nil && strings.Contains(string(text), "\nfunc "+name+"(t *testing.T)")
	})
}

// Two directories with which no member starts, and what the refusals say to do with them: one in
// which etcd runs, and one of a member that is alone, of which nothing can be read.
func TestAdvice_OfDirectoriesThatAreRefused(t *testing.T) {
	s, dir := running(t)
	backup := filepath.Join(t.TempDir(), "backup.db")
	during(t, s, func(ctx context.Context, c *clientv3.Client) error {
		if _, err := c.Put(ctx, "k", "v"); err != nil {
			return err
		}
		file, err := c.Snapshot(ctx)
		if err != nil {
			return err
		}
		content, err := io.ReadAll(file)
		return errors.Join(err, file.Close(), os.WriteFile(backup, content, 0o600))
	})
	theirs, unreadable := filepath.Join(t.TempDir(), "etcd"), copyOf(t, dir)
	if _, err := run("export", "--data-dir", dir, "--to", theirs); err != nil {
		t.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(theirs, "member", "wal", "*.wal"))
	if err != nil || len(segments) != 1 {
		t.Fatalf("etcd's logs are %v, error %v", segments, err)
	}
	etcd, err := fileutil.TryLockFile(segments[0], os.O_WRONLY, 0o600) // as etcd does while it runs
	if err != nil {
		t.Fatal(err)
	}
	defer etcd.Close()
	logs, err := filepath.Glob(filepath.Join(unreadable, "member", "wal", "*.seg"))
	if err != nil || len(logs) != 1 {
		t.Fatalf("the logs are %v, error %v", logs, err)
	}
	if err := os.WriteFile(logs[0], make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	for refused, command := range map[string]string{theirs: "detcdutl import --from " + theirs + " --data-dir NEW", unreadable: "detcdutl snapshot restore FILE --data-dir NEW"} {
		s, err := server.Start(configFor(refused))
		if err == nil {
			_ = s.Close(context.Background())
		}
		if err == nil || !strings.Contains(err.Error(), "`"+command+"`") {
			t.Fatalf("error %v, want one that names `%s`", err, command)
		}
		if refused == theirs {
			_ = etcd.Close() // the message says to stop it
		}
		made := filepath.Join(t.TempDir(), "made")
		if out, err := run(strings.Fields(strings.NewReplacer("detcdutl ", "", "FILE", backup, "NEW", made).Replace(command))...); err != nil {
			t.Fatalf("%s: %v, printed %s", command, err, out)
		}
		during(t, restarted(t, made), func(ctx context.Context, c *clientv3.Client) error {
			got, err := c.Get(ctx, "k")
			if err == nil && len(got.Kvs) != 1 {
				t.Errorf("after `%s` there is %v", command, got)
			}
			return err
		})
	}
}
