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
	kubeUsualPrefix = "/registry/"
	kubeNamespaces  = "namespaces/"
	// kubeLandmark is in every cluster. So it shows where the prefix ends.
	kubeLandmark = kubeNamespaces + "kube-system"
	// kubeControllers is the Lease that kube-controller-manager renews while it leads.
	kubeControllers = "leases/kube-system/kube-controller-manager"
)

// ofKubernetes says whether a change is to a key of Kubernetes: by its name, or, as the API server
// may have another prefix, by its value.
func ofKubernetes(c show.Change) bool {
	return bytes.HasPrefix(c.Key(), []byte(kubeUsualPrefix)) || holdsObject(c)
}

func holdsObject(c show.Change) bool {
	return isKubeObject(c.Then.GetValue()) || isKubeObject(c.Now.GetValue())
}

// ownersFirst orders changes so that whoever watches sees no object without what it needs. New
// objects go first, the newest one first. Then the old ones come in the order in which they were
// made: a namespace before its objects, an owner before what it owns.
func ownersFirst(a, b show.Change) int {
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
	// objections say why the restore would leave a cluster wrong, and what to do.
	objections []string
	// forced says that the restore goes on against objections.
	forced bool

	keys   keyScan // for single keys
	leases []controllerLease
}

// controllerLease is the Lease of one cluster's kube-controller-manager.
type controllerLease struct {
	key string
	// found is its value when the plan was made; restored is the value that the plan gives it, if
	// any.
	found, restored []byte
}

// checkKubernetes looks at the clusters that the plan changes. It does not wait: see
// guardKubernetes.
func (r *restoring) checkKubernetes() (*kubeCheck, error) {
	k := &kubeCheck{keys: r.keys}
	k.keys.end = ""
	clusters, err := k.byCluster(r.plan.Changes, r.revision)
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
			err = k.findControllers(c)
		}
		if errors.Is(err, rpctypes.ErrPermissionDenied) {
			k.object(mayNotCheck)
		} else if err != nil {
			return nil, err
		}
	}
	return k, nil
}

const mayNotCheck = "This user may not read Kubernetes namespaces and Leases, so the safety " +
	"checks cannot run. Use another user, or stop kube-controller-manager and add --force."

func (k *kubeCheck) object(format string, args ...any) {
	k.objections = append(k.objections, fmt.Sprintf(format, args...))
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

// byCluster finds the cluster of each object. Objects that belong to none, such as copies, are left
// out: no controller acts on them.
func (k *kubeCheck) byCluster(changes []show.Change, revision int64) ([]*kubeCluster, error) {
	var clusters []*kubeCluster
	asked := map[string]*kubeCluster{} // by prefix; nil: no cluster has that one
	denied := false
	for _, c := range changes {
		if !holdsObject(c) {
			continue
		}
		prefix := ""
		for part := range strings.SplitAfterSeq(string(c.Key()), "/") {
			if prefix += part; !strings.HasSuffix(part, "/") {
				break
			}
			if _, known := asked[prefix]; !known {
				landmark, err := k.get(prefix+kubeLandmark, 0)
				if landmark == nil && err == nil { // somebody has deleted it from the store
					landmark, err = k.get(prefix+kubeLandmark, revision)
				}
				if errors.Is(err, rpctypes.ErrPermissionDenied) {
					// That is usual above a user's own prefix, where a value only looks like an object.
					denied = denied || prefix == kubeUsualPrefix
				} else if err != nil {
					return nil, err
				}
				if asked[prefix] = nil; landmark != nil {
					asked[prefix] = &kubeCluster{prefix: prefix}
					clusters = append(clusters, asked[prefix])
				}
			}
			if cluster := asked[prefix]; cluster != nil {
				cluster.changes = append(cluster.changes, c)
				break
			}
		}
	}
	if denied && len(clusters) == 0 {
		k.object(mayNotCheck)
	}
	return clusters, nil
}

// needsStop is false for what any client of the API could do: to create, update or delete one
// object. Between several changes, controllers make objects of their own. And if an object takes
// the place of another one of its name, they see no deletion, and leave what that one owned.
func (c *kubeCluster) needsStop() bool {
	now, then := c.changes[0].Now, c.changes[0].Then
	return len(c.changes) > 1 || now != nil && then != nil && now.CreateRevision != then.CreateRevision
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
	then, err := k.get(key, revision)
	if err != nil || then == nil {
		return err
	}
	if isBeingDeleted(then.Value) {
		return k.objectToDeletion(key, then, revision)
	}
	if _, planned := c.change(key); planned {
		return nil
	}
	now, err := k.get(key, 0)
	if err == nil && (now == nil || isBeingDeleted(now.Value)) {
		k.object("The namespace %q is deleted, or is being deleted. Restore its key %q first.",
			path.Base(key), key)
	}
	return err
}

// objectToDeletion is for a namespace whose deletion had begun at the revision: some of its objects
// were gone then, and Kubernetes would delete the rest again. It finds the last revision before
// that.
func (k *kubeCheck) objectToDeletion(key string, namespace *mvccpb.KeyValue, revision int64) error {
	said := fmt.Sprintf("At revision %d the namespace %q was already terminating.",
		revision, path.Base(key))
	for namespace != nil && isBeingDeleted(namespace.Value) {
		var err error
		revision = namespace.ModRevision - 1
		if namespace, err = k.get(key, revision); errors.Is(err, rpctypes.ErrCompacted) {
			k.object("%s Earlier revisions are compacted. --force restores the remaining objects.", said)
			return nil
		} else if err != nil {
			return err
		}
	}
	k.object("%s The last revision before that is %d.", said, revision)
	return nil
}

// checkOrphans objects to deleting a namespace whose objects stay: Kubernetes would never remove
// them. now is the revision at which the plan was made.
func (k *kubeCheck) checkOrphans(c *kubeCluster, now int64) error {
	going := map[string]bool{}
	for _, change := range c.changes {
		name, is := strings.CutPrefix(string(change.Key()), c.prefix+kubeNamespaces)
		if is && change.Then == nil {
			going[name] = true
		}
	}
	if len(going) == 0 {
		return nil
	}
	all := k.keys
	all.key, all.end = c.prefix, clientv3.GetPrefixRangeEnd(c.prefix)
	for kv, err := range all.at(now, clientv3.WithKeysOnly()) {
		if err != nil {
			return err
		}
		key := string(kv.Key)
		resource, name := path.Split(path.Dir(key[len(c.prefix):]))
		// An object in no namespace has the key RESOURCE/NAME, or GROUP/RESOURCE/NAME.
		if resource == "" || strings.Count(resource, "/") == 1 && strings.Contains(resource, ".") {
			continue
		}
		if _, planned := c.change(key); going[name] && !planned {
			delete(going, name)
			k.object("Deleting the namespace %q would orphan objects such as %q. Delete it with "+
				"kubectl.", name, key)
		}
	}
	return nil
}

// findControllers notes the Lease of a cluster's kube-controller-manager.
func (k *kubeCheck) findControllers(c *kubeCluster) error {
	key := c.prefix + kubeControllers
	lease, err := k.get(key, 0)
	if err != nil {
		return err
	}
	if lease == nil {
		k.object("There is no Lease %q that shows whether kube-controller-manager runs (it has none "+
			"with --leader-elect=false). Stop it, and add --force.", key)
		return nil
	}
	planned, _ := c.change(key)
	k.leases = append(k.leases, controllerLease{key, lease.Value, planned.Then.GetValue()})
	return nil
}

// renewed says whether a kube-controller-manager has written its Lease since the plan was made.
func (k *kubeCheck) renewed() (bool, error) {
	for _, l := range k.leases {
		now, err := k.get(l.key, 0)
		if err != nil {
			return false, err
		}
		if now != nil && !bytes.Equal(now.Value, l.found) && !bytes.Equal(now.Value, l.restored) {
			return true, nil
		}
	}
	return false, nil
}

// askLeases is how often the Leases are read while a restore waits for them.
const askLeases = 200 * time.Millisecond

// controllersRun waits until a Lease is renewed, or all have run out. It measures that time itself,
// as the times in a Lease are by another machine's clock.
func (k *kubeCheck) controllersRun() (bool, error) {
	var longest time.Duration
	for _, l := range k.leases {
		longest = max(longest, leaseDuration(l.found))
	}
	for end := time.Now().Add(longest); ; time.Sleep(askLeases) {
		over := !time.Now().Before(end)
		if renewed, err := k.renewed(); renewed || over || err != nil {
			return renewed, err
		}
	}
}

// stayedStopped is asked after the last write: a kube-controller-manager that stood by on another
// node may have taken over.
func (k *kubeCheck) stayedStopped() error {
	if k.forced {
		return nil
	}
	const advice = "Stop it on all nodes, restore the same revision again, and start it"
	switch renewed, err := k.renewed(); {
	case err != nil:
		return fmt.Errorf("kube-controller-manager may have run meanwhile (%w). %s", err, advice)
	case renewed:
		return errors.New("kube-controller-manager ran meanwhile, and may have created objects. " + advice)
	}
	return nil
}

const stopFirst = "Stop kube-controller-manager on all nodes first, and the operators that manage " +
	"these objects."

// guardKubernetes refuses a restore that would leave Kubernetes wrong. A dry run, or one by force,
// only gets the warnings.
func (a *app) guardKubernetes(k *kubeCheck, r *restoring) error {
	if k.needsStop && r.dryRun {
		fmt.Fprintln(a.stderr, "Warning: These keys are Kubernetes objects.", stopFirst)
	} else if k.needsStop && len(k.objections) == 0 {
		progress := a.progress(func() string {
			return "checking that kube-controller-manager is " +
				"stopped"
		})
		run, err := k.controllersRun()
		progress.stop()
		if err != nil {
			return err
		}
		if run {
			k.object("kube-controller-manager is running, and would interfere with the restore. %s", stopFirst)
		}
	}
	if len(k.objections) > 0 && !r.dryRun && !r.force {
		return fmt.Errorf("nothing was written, because Kubernetes could become inconsistent (see "+
			"docs/undo.md):\n%s",
			strings.Join(k.objections, "\n"))
	}
	for _, objection := range k.objections {
		fmt.Fprintln(a.stderr, "Warning:", objection)
	}
	k.forced = len(k.objections) > 0
	return nil
}
