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

// Keys of Kubernetes, below the --etcd-prefix of its API server.
const (
	kubeDefaultPrefix = "/registry/"
	kubeNamespaces    = "namespaces/"
	// kubeSystemNamespace is in every cluster. So it shows where the prefix ends.
	kubeSystemNamespace = kubeNamespaces + "kube-system"
	// kubeControllerLease is the Lease that kube-controller-manager renews while it leads.
	kubeControllerLease = "leases/kube-system/kube-controller-manager"
)

// isKubeChange says whether a change is to a key of Kubernetes: by its name, or, as the API server
// may have another prefix, by its value.
func isKubeChange(c show.Change) bool {
	return bytes.HasPrefix(c.Key(), []byte(kubeDefaultPrefix)) || hasKubeObject(c)
}

func hasKubeObject(c show.Change) bool {
	return isKubeObject(c.Then.GetValue()) || isKubeObject(c.Now.GetValue())
}

// compareOwnersFirst orders changes so that whoever watches sees no object without what it needs. New
// objects go first, the newest one first. Then the old ones come in the order in which they were
// made: a namespace before its objects, an owner before what it owns.
func compareOwnersFirst(a, b show.Change) int {
	rank := func(c show.Change) int64 {
		if c.Then == nil {
			return -c.Now.CreateRevision
		}
		return c.Then.CreateRevision
	}
	return cmp.Compare(rank(a), rank(b))
}

// deletesNamespace says whether a change deletes one of the namespaces with these names.
func deletesNamespace(c show.Change, names map[string]bool) bool {
	dir, name := path.Split(string(c.Key()))
	return c.Then == nil && names[name] && strings.HasSuffix(dir, "/"+kubeNamespaces)
}

// kubeCheck is what a restore knows of the Kubernetes clusters whose objects it changes. Several
// may share a store, each with its prefix. The zero value is for a restore that touches none.
type kubeCheck struct {
	// needsStop says that controllers would work against the restore.
	needsStop bool
	// violations say why the restore would leave a cluster wrong, and what to do.
	violations []string
	// forced says that the restore goes on against objections.
	forced bool

	keys   keyScan // for single keys
	leases []controllerLease
}

// controllerLease is the Lease of one cluster's kube-controller-manager.
type controllerLease struct {
	key string
	// initial is its value when the plan was made; restored is the value that the plan gives it, if
	// any.
	initial, restored []byte
}

// checkKubernetes looks at the clusters that the plan changes. It does not wait: see
// guardKubernetes.
func (r *restorer) checkKubernetes() (*kubeCheck, error) {
	k := &kubeCheck{keys: r.keys}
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

// get returns a key as of a revision (0: now), or nil.
func (k *kubeCheck) get(key string, revision int64) (*mvccpb.KeyValue, error) {
	found, err := k.keys.get(key, clientv3.WithRev(revision))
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

// groupByCluster finds the cluster of each object. Objects that belong to none, such as copies, are left
// out: no controller acts on them.
func (k *kubeCheck) groupByCluster(changes []show.Change, revision int64) ([]*kubeCluster, error) {
	var clusters []*kubeCluster
	byPrefix := map[string]*kubeCluster{} // by prefix; nil: no cluster has that one
	denied := false
	for _, c := range changes {
		if !hasKubeObject(c) {
			continue
		}
		prefix := ""
		for part := range strings.SplitAfterSeq(string(c.Key()), "/") {
			if prefix += part; !strings.HasSuffix(part, "/") {
				break
			}
			if _, known := byPrefix[prefix]; !known {
				kubeSystem, err := k.get(prefix+kubeSystemNamespace, 0)
				if kubeSystem == nil && err == nil { // somebody has deleted it from the store
					kubeSystem, err = k.get(prefix+kubeSystemNamespace, revision)
				}
				if errors.Is(err, rpctypes.ErrPermissionDenied) {
					// That is usual above a user's own prefix, where a value only looks like an object.
					denied = denied || prefix == kubeDefaultPrefix
				} else if err != nil {
					return nil, err
				}
				if byPrefix[prefix] = nil; kubeSystem != nil {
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

// needsStop is false for what any client of the API could do: to create, update or delete one
// object. Between several changes, controllers make objects of their own. And if an object takes
// the place of another one of its name, they see no deletion, and leave what that one owned.
func (c *kubeCluster) needsStop() bool {
	current, old := c.changes[0].Now, c.changes[0].Then
	return len(c.changes) > 1 || current != nil && old != nil && current.CreateRevision != old.CreateRevision
}

// change returns what the plan does to a key.
func (c *kubeCluster) change(key string) (_ show.Change, planned bool) {
	i, planned := slices.BinarySearchFunc(c.changes, []byte(key), func(c show.Change, key []byte) int {
		return bytes.Compare(c.Key(), key)
	})
	if !planned {
		return show.Change{}, false
	}
	return c.changes[i], true
}

// checkNamespaces objects to objects that would land in a namespace that is gone or on its way out.
func (k *kubeCheck) checkNamespaces(c *kubeCluster, revision int64) error {
	seen := map[string]bool{}
	for _, change := range c.changes {
		// The key of an object in a namespace ends in NAMESPACE/NAME. For other objects this finds
		// the name of their resource, which is no namespace.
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
	old, err := k.get(key, revision)
	if err != nil || old == nil {
		return err
	}
	if isBeingDeleted(old.Value) {
		return k.rejectTerminating(key, old, revision)
	}
	if _, planned := c.change(key); planned {
		return nil
	}
	current, err := k.get(key, 0)
	if err == nil && (current == nil || isBeingDeleted(current.Value)) {
		k.addViolation("The namespace %q is deleted, or is being deleted. Restore its key %q first.",
			path.Base(key), key)
	}
	return err
}

// rejectTerminating is for a namespace whose deletion had begun at the revision: some of its objects
// were gone then, and Kubernetes would delete the rest again. It finds the last revision before
// that.
func (k *kubeCheck) rejectTerminating(key string, namespace *mvccpb.KeyValue, revision int64) error {
	message := fmt.Sprintf("At revision %d the namespace %q was already terminating.",
		revision, path.Base(key))
	for namespace != nil && isBeingDeleted(namespace.Value) {
		var err error
		revision = namespace.ModRevision - 1
		if namespace, err = k.get(key, revision); errors.Is(err, rpctypes.ErrCompacted) {
			k.addViolation("%s Earlier revisions are compacted. --force restores the remaining objects.", message)
			return nil
		} else if err != nil {
			return err
		}
	}
	k.addViolation("%s The last revision before that is %d.", message, revision)
	return nil
}

// checkOrphans objects to deleting a namespace whose objects stay: Kubernetes would never remove
// them. now is the revision at which the plan was made.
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
		// An object in no namespace has the key RESOURCE/NAME, or GROUP/RESOURCE/NAME.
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

// findControllerLease notes the Lease of a cluster's kube-controller-manager.
func (k *kubeCheck) findControllerLease(c *kubeCluster) error {
	key := c.prefix + kubeControllerLease
	lease, err := k.get(key, 0)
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

// leaseRenewed says whether a kube-controller-manager has written its Lease since the plan was made.
func (k *kubeCheck) leaseRenewed() (bool, error) {
	for _, l := range k.leases {
		current, err := k.get(l.key, 0)
		if err != nil {
			return false, err
		}
		if current != nil && !bytes.Equal(current.Value, l.initial) && !bytes.Equal(current.Value, l.restored) {
			return true, nil
		}
	}
	return false, nil
}

// leasePollInterval is how often the Leases are read while a restore waits for them.
const leasePollInterval = 200 * time.Millisecond

// controllersRunning waits until a Lease is renewed, or all have run out. It measures that time itself,
// as the times in a Lease are by another machine's clock.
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

// checkStillStopped is asked after the last write: a kube-controller-manager that stood by on another
// node may have taken over.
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

// guardKubernetes refuses a restore that would leave Kubernetes wrong. A dry run, or one by force,
// only gets the warnings.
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
