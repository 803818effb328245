package main

import (
	"bytes"
	"testing"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

func TestKubeObjects_HaveTheSizesOfThoseInUse(t *testing.T) {
	for kind, sizes := range map[kubeKind][2]int{kubeLease: {300, 700}, kubeNode: {14 << 10, 56 << 10}, kubePod: {9 << 10, 52 << 10}, kubeEvent: {300, 1500}} {
		low, high, sum := 1<<30, 0, 0
		for i := range 300 {
			n := len(kind.object(i, 3))
			low, high, sum = min(low, n), max(high, n), sum+n
		}
		t.Logf("%s: %d to %d bytes, %d on average", kind.prefix(), low, high, sum/300)
		if low < sizes[0] || high > sizes[1] {
			t.Errorf("%s: %d to %d bytes, want %v", kind.prefix(), low, high, sizes)
		}
	}
}

func TestKubeObjects_ABeatChangesLittle(t *testing.T) {
	a, b := kubeNode.object(7, 1), kubeNode.object(7, 2)
	if len(a) != len(b) || bytes.Equal(a, b) {
		t.Fatalf("%d and %d bytes, equal: %v", len(a), len(b), bytes.Equal(a, b))
	}
	differ := 0
	for i := range a {
		if a[i] != b[i] {
			differ++
		}
	}
	if differ > 60 {
		t.Errorf("%d bytes differ", differ)
	}
	var unknown runtime.Unknown
	var node core.Node
	if err := unknown.Unmarshal(b[len(kubeMagic):]); err != nil || unknown.Kind != "Node" {
		t.Fatal(unknown.Kind, err)
	}
	if err := node.Unmarshal(unknown.Raw); err != nil || node.Name != nodeName(7) {
		t.Error(node.Name, err)
	}
}
