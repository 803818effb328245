package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/detcd/detcd/cmd/detcdctl/show"
)

// Kubernetes keys, below the API server's --etcd-prefix.
const (
	kubeDefaultPrefix = "/registry/"
	kubeNamespaces    = "namespaces/"
	// kubeSystemNamespace exists in every cluster, so it reveals the prefix.
	kubeSystemNamespace = kubeNamespaces + "kube-system"
	// kubeControllerLease is the Lease that the leading kube-controller-manager renews.
	kubeControllerLease = "leases/kube-system/kube-controller-manager"
)

// isKubeChange reports whether c changes a Kubernetes key. It checks the value too, as the API
// server may use another prefix.
func isKubeChange(c show.Change) bool {
	return bytes.HasPrefix(c.Key(), []byte(kubeDefaultPrefix)) || hasKubeObject(c)
}

func hasKubeObject(c show.Change) bool {
	return isKubeObject(c.Then.GetValue()) || isKubeObject(c.Now.GetValue())
}

// compareOwnersFirst orders changes so that watchers never see an object without its dependencies.
// Deletions come first, newest object first. Writes follow in order of creation: a namespace before
// its objects, and an owner before its dependents.
func compareOwnersFirst(a, b show.Change) int {
	rank := func(c show.Change) int64 {
		if c.Then == nil {
			return -c.Now.CreateRevision
		}
		return c.Then.CreateRevision
	}
	return cmp.Compare(rank(a), rank(b))
}

// deletesNamespace reports whether c deletes one of the named namespaces.
func deletesNamespace(c show.Change, names map[string]bool) bool {
	dir, name := path.Split(string(c.Key()))
	return c.Then == nil && names[name] && strings.HasSuffix(dir, "/"+kubeNamespaces)
}

// kubeCheck holds the safety checks of the Kubernetes clusters that a restore changes. Several
// clusters may share a store under different prefixes. The zero value means that none is affected.
type kubeCheck struct {
	// needsStop is set if running controllers would interfere with the restore.
	needsStop bool
	// violations describe the failed checks, with advice.
	violations []string
	// forced is set if the restore proceeds despite violations.
	forced bool

	keys keyScan // for single keys
	// old returns a key at a revision of the restore's source, or nil.
	old    func(key string, revision int64) (*mvccpb.KeyValue, error)
	backup bool // that source is a backup
	leases []controllerLease
}

// controllerLease is the Lease of one cluster's kube-controller-manager.
type controllerLease struct {
	key string
	// initial is the value at planning time. restored is the value that the plan writes, if any.
	initial, restored []byte
}

// checkKubernetes checks the clusters that the plan changes. Unlike guardKubernetes, it does not
// wait.
func (r *restorer) checkKubernetes() (*kubeCheck, error) {
	k := &kubeCheck{keys: r.keys, old: r.oldKey, backup: r.backup != nil}
	k.keys.end = ""
	clusters, err := k.groupByCluster(r.plan.Changes, r.revision)
	if err != nil {
		return nil, err
	}
	for _, c := range clusters {
		err := k.checkNamespaces(c, r.revision)
		if err == nil {
			err = k.checkOrphans(c, r.plan.Now)
		}
		if err == nil && c.needsStop() {
			k.needsStop = true
			err = k.findControllerLease(c)
		}
		if errors.Is(err, rpctypes.ErrPermissionDenied) {
			k.addViolation(kubeCheckDeniedMessage)
		} else if err != nil {
			return nil, err
		}
	}
	return k, nil
}

const kubeCheckDeniedMessage = "This user may not read Kubernetes namespaces and Leases, so the safety " +
	"checks cannot run. Use another user, or stop kube-controller-manager and add --force."

func (k *kubeCheck) addViolation(format string, args ...any) {
	k.violations = append(k.violations, fmt.Sprintf(format, args...))
}

// get returns a key of the running cluster, or nil.
func (k *kubeCheck) get(key string) (*mvccpb.KeyValue, error) {
	found, err := k.keys.get(key)
	if err != nil || len(found.Kvs) == 0 {
		return nil, err
	}
	return found.Kvs[0], nil
}

// kubeCluster is the part of a plan that changes one cluster.
type kubeCluster struct {
	prefix  string
	changes []show.Change // in the order of their keys
}

// groupByCluster groups the changes by Kubernetes cluster. It omits objects outside any cluster,
// such as copies, as no controller acts on them.
func (k *kubeCheck) groupByCluster(changes []show.Change, revision int64) ([]*kubeCluster, error) {
	var clusters []*kubeCluster
	byPrefix := map[string]*kubeCluster{} // nil for a prefix without a cluster
	denied := false
	for _, c := range changes {
		if !hasKubeObject(c) {
			continue
		}
		prefix := ""
		for segment := range strings.SplitAfterSeq(string(c.Key()), "/") {
			prefix += segment
			if !strings.HasSuffix(segment, "/") {
				break
			}
			if _, known := byPrefix[prefix]; !known {
				kubeSystem, err := k.get(prefix + kubeSystemNamespace)
				if kubeSystem == nil && err == nil { // it may have been deleted
					kubeSystem, err = k.old(prefix+kubeSystemNamespace, revision)
				}
				if errors.Is(err, rpctypes.ErrPermissionDenied) {
					// A denial is normal above a user's own prefix, where values only resemble
					// objects.
					denied = denied || prefix == kubeDefaultPrefix
				} else if err != nil {
					return nil, err
				}
				byPrefix[prefix] = nil
				if kubeSystem != nil {
					byPrefix[prefix] = &kubeCluster{prefix: prefix}
					clusters = append(clusters, byPrefix[prefix])
				}
			}
			if cluster := byPrefix[prefix]; cluster != nil {
				cluster.changes = append(cluster.changes, c)
				break
			}
		}
	}
	if denied && len(clusters) == 0 {
		k.addViolation(kubeCheckDeniedMessage)
	}
	return clusters, nil
}

// needsStop reports whether controllers must be stopped. Creating, updating or deleting one object
// is safe, as any API client could do it. Between several changes, controllers create their own
// objects. If an object replaces another of the same name, controllers see no deletion, and leave
// the old one's dependents. In another cluster's backup, only the UID shows that.
func (c *kubeCluster) needsStop() bool {
	current, old := c.changes[0].Now, c.changes[0].Then
	return len(c.changes) > 1 || current != nil && old != nil &&
		(current.CreateRevision != old.CreateRevision || haveDifferentUIDs(current.Value, old.Value))
}

// change returns the planned change of a key.
func (c *kubeCluster) change(key string) (_ show.Change, planned bool) {
	i, planned := slices.BinarySearchFunc(c.changes, []byte(key), func(c show.Change, key []byte) int {
		return bytes.Compare(c.Key(), key)
	})
	if !planned {
		return show.Change{}, false
	}
	return c.changes[i], true
}

// checkNamespaces rejects restoring objects into a deleted or terminating namespace.
func (k *kubeCheck) checkNamespaces(c *kubeCluster, revision int64) error {
	seen := map[string]bool{}
	for _, change := range c.changes {
		// The key of a namespaced object ends in NAMESPACE/NAME. For other objects this yields the
		// resource name, which is not a namespace.
		key := string(change.Key())
		if !strings.HasPrefix(key, c.prefix+kubeNamespaces) {
			key = c.prefix + kubeNamespaces + path.Base(path.Dir(key))
		}
		if change.Then != nil && !seen[key] {
			seen[key] = true
			if err := k.checkNamespace(c, key, revision); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *kubeCheck) checkNamespace(c *kubeCluster, key string, revision int64) error {
	old, err := k.old(key, revision)
	if err != nil || old == nil {
		return err
	}
	if isBeingDeleted(old.Value) {
		return k.rejectTerminating(key, old, revision)
	}
	if _, planned := c.change(key); planned {
		return nil
	}
	current, err := k.get(key)
	if err == nil && (current == nil || isBeingDeleted(current.Value)) {
		how := ""
		if current != nil && k.backup {
			how = ", with --overwrite"
		}
		k.addViolation("The namespace %q is deleted, or is being deleted. Restore its key %q first%s.",
			path.Base(key), key, how)
	}
	return err
}

// rejectTerminating records that a namespace was terminating at the revision: some objects were
// already gone, and Kubernetes would delete the rest again. It suggests the last revision before
// that.
func (k *kubeCheck) rejectTerminating(key string, namespace *mvccpb.KeyValue, revision int64) error {
	message := fmt.Sprintf("At revision %d the namespace %q was already terminating.",
		revision, path.Base(key))
	for namespace != nil && isBeingDeleted(namespace.Value) {
		var err error
		revision = namespace.ModRevision - 1
		if namespace, err = k.old(key, revision); errors.Is(err, rpctypes.ErrCompacted) {
			k.addViolation("%s Earlier revisions are compacted here: blame --from BUCKET finds them, "+
				"and an older snapshot file may have them. --force restores the remaining objects.", message)
			return nil
		} else if err != nil {
			return err
		}
	}
	k.addViolation("%s The last revision before that is %d.", message, revision)
	return nil
}

// checkOrphans rejects deleting a namespace whose objects stay, as Kubernetes would never remove
// them. now is the revision at planning time.
func (k *kubeCheck) checkOrphans(c *kubeCluster, now int64) error {
	deleted := map[string]bool{}
	for _, change := range c.changes {
		name, isNamespace := strings.CutPrefix(string(change.Key()), c.prefix+kubeNamespaces)
		if isNamespace && change.Then == nil {
			deleted[name] = true
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	all := k.keys
	all.key, all.end = c.prefix, clientv3.GetPrefixRangeEnd(c.prefix)
	for kv, err := range all.keysAt(now, clientv3.WithKeysOnly()) {
		if err != nil {
			return err
		}
		key := string(kv.Key)
		resource, name := path.Split(path.Dir(key[len(c.prefix):]))
		// A cluster-scoped object has the key RESOURCE/NAME or GROUP/RESOURCE/NAME.
		if resource == "" || strings.Count(resource, "/") == 1 && strings.Contains(resource, ".") {
			continue
		}
		if _, planned := c.change(key); deleted[name] && !planned {
			delete(deleted, name)
			k.addViolation("Deleting the namespace %q would orphan objects such as %q. Delete it with "+
				"kubectl.", name, key)
		}
	}
	return nil
}

// findControllerLease records the Lease of a cluster's kube-controller-manager.
func (k *kubeCheck) findControllerLease(c *kubeCluster) error {
	key := c.prefix + kubeControllerLease
	lease, err := k.get(key)
	if err != nil {
		return err
	}
	if lease == nil {
		k.addViolation("There is no Lease %q that shows whether kube-controller-manager runs (it has none "+
			"with --leader-elect=false). Stop it, and add --force.", key)
		return nil
	}
	planned, _ := c.change(key)
	k.leases = append(k.leases, controllerLease{key, lease.Value, planned.Then.GetValue()})
	return nil
}

// leaseRenewed reports whether a kube-controller-manager has written its Lease since planning.
func (k *kubeCheck) leaseRenewed() (bool, error) {
	for _, l := range k.leases {
		current, err := k.get(l.key)
		if err != nil {
			return false, err
		}
		if current != nil && !bytes.Equal(current.Value, l.initial) && !bytes.Equal(current.Value, l.restored) {
			return true, nil
		}
	}
	return false, nil
}

const leasePollInterval = 200 * time.Millisecond

// controllersRunning waits until a Lease is renewed or all have expired, and reports whether one
// was renewed. It uses the local clock, as a Lease's timestamps come from another machine.
func (k *kubeCheck) controllersRunning() (bool, error) {
	var longest time.Duration
	for _, l := range k.leases {
		longest = max(longest, leaseDuration(l.initial))
	}
	for deadline := time.Now().Add(longest); ; time.Sleep(leasePollInterval) {
		expired := !time.Now().Before(deadline)
		if renewed, err := k.leaseRenewed(); renewed || expired || err != nil {
			return renewed, err
		}
	}
}

// checkStillStopped runs after the last write: a standby kube-controller-manager on another node
// may have taken over.
func (k *kubeCheck) checkStillStopped() error {
	if k.forced {
		return nil
	}
	const advice = "Stop it on all nodes, restore the same revision again, and start it"
	switch renewed, err := k.leaseRenewed(); {
	case err != nil:
		return fmt.Errorf("kube-controller-manager may have run meanwhile (%w). %s", err, advice)
	case renewed:
		return errors.New("kube-controller-manager ran meanwhile, and may have created objects. " + advice)
	}
	return nil
}

const adviceStopControllers = "Stop kube-controller-manager on all nodes first, and the operators that manage " +
	"these objects."

// guardKubernetes rejects a restore that would leave Kubernetes inconsistent. With --dry-run or
// --force, it only warns.
func (a *app) guardKubernetes(k *kubeCheck, r *restorer) error {
	if k.needsStop && r.dryRun {
		fmt.Fprintln(a.stderr, "Warning: These keys are Kubernetes objects.", adviceStopControllers)
	} else if k.needsStop && len(k.violations) == 0 {
		progress := a.startProgress(func() string {
			return "checking that kube-controller-manager is " +
				"stopped"
		})
		running, err := k.controllersRunning()
		progress.stop()
		if err != nil {
			return err
		}
		if running {
			k.addViolation("kube-controller-manager is running, and would interfere with the restore. %s", adviceStopControllers)
		}
	}
	if len(k.violations) > 0 && !r.dryRun && !r.force {
		return fmt.Errorf("nothing was written, because Kubernetes could become inconsistent (see "+
			"docs/undo.md):\n%s",
			strings.Join(k.violations, "\n"))
	}
	for _, violation := range k.violations {
		fmt.Fprintln(a.stderr, "Warning:", violation)
	}
	k.forced = len(k.violations) > 0
	return nil
}
