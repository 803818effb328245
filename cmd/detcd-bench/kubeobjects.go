package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
)

// This file generates Kubernetes objects in the API server's storage format: a magic prefix and
// protobuf, from Kubernetes' own types. An object is a function of its number and version, so no
// state is needed to write the next version. Versions differ only in the fields that a heartbeat
// changes.
//
// Sizes are distributed as in production clusters: leases of half a kilobyte, nodes of 14 to 55 KB
// (mostly the image list), and pods of 10 to 50 KB (environment, volumes and managed fields).

// kubeKind is a resource type, which API servers list and watch as a whole.
type kubeKind int

const (
	kubeLease kubeKind = iota
	kubeNode
	kubePod
	kubeEvent
	kubeKinds
)

// prefix returns the kind's key prefix.
func (k kubeKind) prefix() string {
	return [kubeKinds]string{"/registry/leases/kube-node-lease/", "/registry/minions/", "/registry/pods/", "/registry/events/"}[k]
}

// key returns the key of object i.
func (k kubeKind) key(i int) []byte {
	switch k {
	case kubePod, kubeEvent:
		return fmt.Appendf(nil, "%steam-%02d/%s-%06d", k.prefix(), i%40, kubeApps[i%len(kubeApps)], i)
	}
	return fmt.Appendf(nil, "%s%s", k.prefix(), nodeName(i))
}

// kubeMagic begins every object that is stored as protobuf.
const kubeMagic = "k8s\x00"

// object returns the given version of object i.
func (k kubeKind) object(i, version int) []byte {
	rng := rand.New(rand.NewPCG(uint64(k), uint64(i)))
	switch k {
	case kubeLease:
		return encodeObject("coordination.k8s.io/v1", "Lease", newLease(rng, i, version))
	case kubeNode:
		return encodeObject("v1", "Node", newNode(rng, i, version, 0))
	case kubePod:
		return encodeObject("v1", "Pod", newPod(rng, i, version, 0))
	}
	return encodeObject("v1", "Event", newEvent(rng, i, version))
}

// kubeObject is a Kubernetes type with metadata.
type kubeObject interface {
	meta.Object
	schema.ObjectKind
	Marshal() ([]byte, error)
}

func encodeObject(version, kind string, object kubeObject) []byte {
	raw, err := object.Marshal()
	if err == nil {
		unknown := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: version, Kind: kind}, Raw: raw}
		raw, err = unknown.Marshal()
	}
	if err != nil {
		panic(fmt.Sprintf("bench: %s: %v", kind, err)) // they are valid by construction
	}
	return append([]byte(kubeMagic), raw...)
}

var (
	kubeApps     = []string{"checkout", "catalogue", "search", "ledger", "mailer", "gateway", "recommend", "thumbnails", "inventory", "sessions", "billing"}
	kubeTeams    = []string{"payments", "platform", "growth", "data", "identity"}
	kubeEpoch    = time.Unix(1_750_000_000, 0)
	registryName = "registry.example.com"
)

func nodeName(i int) string { return fmt.Sprintf("node-%06d.example.internal", i) }

// randomHex returns random hex digits, which compress to half at best, like digests and ids.
func randomHex(rng *rand.Rand, digits int) string {
	var b strings.Builder
	for b.Len() < digits {
		fmt.Fprintf(&b, "%016x", rng.Uint64())
	}
	return b.String()[:digits]
}

// randomSkewed returns a random number in [low, high), skewed towards low.
func randomSkewed(rng *rand.Rand, low, high int) int {
	u := rng.Float64()
	return low + int(float64(high-low)*u*u*u)
}

func randomUID(rng *rand.Rand) types.UID {
	h := randomHex(rng, 32)
	return types.UID(h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:])
}

func versionTime(version int) meta.Time {
	return meta.NewTime(kubeEpoch.Add(time.Duration(version) * 10 * time.Second))
}

// managedFields returns a manager's entry, with the dotted paths encoded as nested JSON.
func managedFields(manager, operation, subresource string, at meta.Time, paths []string) meta.ManagedFieldsEntry {
	var b strings.Builder
	b.WriteString("{")
	for i, p := range paths {
		if i > 0 {
			b.WriteString(",")
		}
		fields := strings.Split(p, ".")
		for _, field := range fields {
			fmt.Fprintf(&b, `"f:%s":{`, field)
		}
		b.WriteString(`".":{}` + strings.Repeat("}", len(fields)))
	}
	b.WriteString("}")
	return meta.ManagedFieldsEntry{Manager: manager, Operation: meta.ManagedFieldsOperationType(operation), APIVersion: "v1", Time: &at,
		FieldsType: "FieldsV1", FieldsV1: meta.NewFieldsV1(b.String()), Subresource: subresource}
}

func newLease(rng *rand.Rand, i, version int) *coordination.Lease {
	name, seconds, renewed := nodeName(i), int32(40), meta.NewMicroTime(versionTime(version).Time)
	return &coordination.Lease{
		ObjectMeta: meta.ObjectMeta{Name: name, Namespace: "kube-node-lease", UID: randomUID(rng), CreationTimestamp: versionTime(0),
			OwnerReferences: []meta.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: name, UID: randomUID(rng)}},
			ManagedFields:   []meta.ManagedFieldsEntry{managedFields("kubelet", "Update", "", versionTime(version), []string{"metadata.ownerReferences", "spec.renewTime"})}},
		Spec: coordination.LeaseSpec{HolderIdentity: &name, LeaseDurationSeconds: &seconds, RenewTime: &renewed},
	}
}

// newNode draws the number of images if it is 0.
func newNode(rng *rand.Rand, i, version, images int) *core.Node {
	n := &core.Node{ObjectMeta: meta.ObjectMeta{Name: nodeName(i), UID: randomUID(rng), CreationTimestamp: versionTime(0),
		Labels: map[string]string{
			"kubernetes.io/hostname": nodeName(i), "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64",
			"topology.kubernetes.io/region": "north-1", "topology.kubernetes.io/zone": fmt.Sprintf("north-1%c", 'a'+i%3),
			"node.kubernetes.io/instance-type": fmt.Sprintf("general-%d", 4<<(i%4)),
		},
		Annotations: map[string]string{"node.alpha.kubernetes.io/ttl": "0", "volumes.kubernetes.io/controller-managed-attach-detach": "true"},
		ManagedFields: []meta.ManagedFieldsEntry{
			managedFields("kubelet", "Update", "status", versionTime(version), []string{"status.allocatable.cpu", "status.allocatable.memory", "status.conditions", "status.images", "status.nodeInfo.bootID"}),
			managedFields("kube-controller-manager", "Update", "", versionTime(0), []string{"metadata.annotations", "spec.podCIDR", "spec.podCIDRs"}),
		},
	}}
	n.Spec.PodCIDR = fmt.Sprintf("10.%d.%d.0/24", i>>8&255, i&255)
	n.Status.Capacity = core.ResourceList{"cpu": resource.MustParse("16"), "memory": resource.MustParse("65536Mi"), "pods": resource.MustParse("110")}
	n.Status.Allocatable = n.Status.Capacity
	n.Status.Addresses = []core.NodeAddress{{Type: core.NodeInternalIP, Address: fmt.Sprintf("10.240.%d.%d", i>>8&255, i&255)}, {Type: core.NodeHostName, Address: nodeName(i)}}
	n.Status.NodeInfo = core.NodeSystemInfo{MachineID: randomHex(rng, 32), SystemUUID: string(randomUID(rng)), BootID: string(randomUID(rng)), KernelVersion: "6.12.48-cloud-amd64",
		OSImage: "Debian GNU/Linux 13", ContainerRuntimeVersion: "containerd://2.2.1", KubeletVersion: "v1.37.1", OperatingSystem: "linux", Architecture: "amd64"}
	for _, condition := range []string{"MemoryPressure", "DiskPressure", "PIDPressure", "Ready"} {
		n.Status.Conditions = append(n.Status.Conditions, core.NodeCondition{Type: core.NodeConditionType(condition), Status: "False", Reason: "KubeletHas" + condition,
			Message: "kubelet has no " + condition, LastHeartbeatTime: versionTime(version), LastTransitionTime: versionTime(0)})
	}
	for range cmp.Or(images, randomSkewed(rng, 70, 290)) {
		repository := fmt.Sprintf("%s/%s/%s-%s", registryName, kubeTeams[rng.IntN(len(kubeTeams))], kubeApps[rng.IntN(len(kubeApps))], randomHex(rng, 4))
		n.Status.Images = append(n.Status.Images, core.ContainerImage{SizeBytes: rng.Int64N(1 << 30),
			Names: []string{repository + "@sha256:" + randomHex(rng, 64), fmt.Sprintf("%s:v%d.%d.%d-%s", repository, rng.IntN(9), rng.IntN(30), rng.IntN(90), randomHex(rng, 8))}})
	}
	return n
}

// newPod draws the number of environment variables if it is 0.
func newPod(rng *rand.Rand, i, version, envVars int) *core.Pod {
	app, team := kubeApps[i%len(kubeApps)], kubeTeams[i%len(kubeTeams)]
	p := &core.Pod{ObjectMeta: meta.ObjectMeta{Name: fmt.Sprintf("%s-%06d", app, i), Namespace: fmt.Sprintf("team-%02d", i%40), UID: randomUID(rng), CreationTimestamp: versionTime(0),
		Labels:          map[string]string{"app.kubernetes.io/name": app, "app.kubernetes.io/part-of": team, "pod-template-hash": randomHex(rng, 10)},
		Annotations:     map[string]string{"checksum/config": randomHex(rng, 64), "prometheus.io/scrape": "true", "prometheus.io/port": "9090"},
		OwnerReferences: []meta.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: app + "-" + randomHex(rng, 10), UID: randomUID(rng)}},
	}}
	var paths []string
	containers := 1 + rng.IntN(3)
	envVars = cmp.Or(envVars, randomSkewed(rng, 38, 200))
	for c := range containers {
		container := core.Container{Name: fmt.Sprintf("%s-%d", app, c), Image: fmt.Sprintf("%s/%s/%s@sha256:%s", registryName, team, app, randomHex(rng, 64)),
			Resources: core.ResourceRequirements{Requests: core.ResourceList{"cpu": resource.MustParse("250m"), "memory": resource.MustParse("512Mi")}}}
		for e := range envVars / containers {
			name := fmt.Sprintf("%s_%s_SETTING_%d", strings.ToUpper(team), strings.ToUpper(app), e)
			container.Env = append(container.Env, core.EnvVar{Name: name, Value: serviceURL(rng)})
			paths = append(paths, fmt.Sprintf(`spec.containers.k:{\"name\":\"%s\"}.env.k:{\"name\":\"%s\"}.value`, container.Name, name))
		}
		container.VolumeMounts = []core.VolumeMount{{Name: "config", MountPath: "/etc/" + app, ReadOnly: true}, {Name: "token", MountPath: "/var/run/secrets/kubernetes.io/serviceaccount", ReadOnly: true}}
		p.Spec.Containers = append(p.Spec.Containers, container)
		p.Status.ContainerStatuses = append(p.Status.ContainerStatuses, core.ContainerStatus{Name: container.Name, Ready: true, RestartCount: int32(version),
			Image: container.Image, ImageID: container.Image, ContainerID: "containerd://" + randomHex(rng, 64), State: core.ContainerState{Running: &core.ContainerStateRunning{StartedAt: versionTime(version)}}})
	}
	p.ManagedFields = []meta.ManagedFieldsEntry{managedFields("kube-controller-manager", "Update", "", versionTime(0), paths),
		managedFields("kubelet", "Update", "status", versionTime(version), []string{"status.conditions", "status.containerStatuses", "status.podIP"})}
	p.Spec.NodeName = nodeName(i / 30)
	p.Spec.ServiceAccountName = app
	p.Spec.RestartPolicy = core.RestartPolicyAlways
	p.Status.Phase, p.Status.PodIP = core.PodRunning, fmt.Sprintf("10.%d.%d.%d", i>>16&255, i>>8&255, i&255)
	for _, condition := range []core.PodConditionType{core.PodScheduled, core.PodInitialized, core.ContainersReady, core.PodReady} {
		p.Status.Conditions = append(p.Status.Conditions, core.PodCondition{Type: condition, Status: core.ConditionTrue, LastTransitionTime: versionTime(version)})
	}
	return p
}

func newConfigMap(rng *rand.Rand, i, settings int) *core.ConfigMap {
	app := kubeApps[i%len(kubeApps)]
	c := &core.ConfigMap{Data: map[string]string{}, ObjectMeta: meta.ObjectMeta{
		Name: app + "-" + randomHex(rng, 10), Namespace: fmt.Sprintf("team-%02d", i%40),
		UID: randomUID(rng), CreationTimestamp: versionTime(rng.IntN(1e6)),
	}}
	var paths []string
	for n := range settings {
		name := fmt.Sprintf("%s_URL_%d", strings.ToUpper(kubeApps[rng.IntN(len(kubeApps))]), n)
		c.Data[name] = serviceURL(rng)
		paths = append(paths, "data."+name)
	}
	c.ManagedFields = []meta.ManagedFieldsEntry{
		managedFields("helm", "Update", "", c.CreationTimestamp, paths),
	}
	return c
}

func serviceURL(rng *rand.Rand) string {
	return fmt.Sprintf("http://%s.team-%02d.svc.cluster.local:8080/%s",
		kubeApps[rng.IntN(len(kubeApps))], rng.IntN(40), randomHex(rng, 12))
}

func newEvent(rng *rand.Rand, i, version int) *core.Event {
	pod := fmt.Sprintf("%s-%06d", kubeApps[i%len(kubeApps)], i)
	return &core.Event{ObjectMeta: meta.ObjectMeta{Name: pod + "." + randomHex(rng, 16), Namespace: fmt.Sprintf("team-%02d", i%40), UID: randomUID(rng), CreationTimestamp: versionTime(version)},
		InvolvedObject: core.ObjectReference{Kind: "Pod", Namespace: fmt.Sprintf("team-%02d", i%40), Name: pod, UID: randomUID(rng), APIVersion: "v1"},
		Reason:         "Pulled", Message: fmt.Sprintf("Successfully pulled image %q in %dms", registryName+"/"+pod, rng.IntN(9000)), Type: "Normal", Count: 1,
		Source: core.EventSource{Component: "kubelet", Host: nodeName(i / 30)}, FirstTimestamp: versionTime(version), LastTimestamp: versionTime(version)}
}
