// Package helm holds the Helm chart, and its tests on a real kubelet, which `make chart-test` runs
// through node.sh. Package deploy tests what the chart renders.
package helm
