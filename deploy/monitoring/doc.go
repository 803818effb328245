// Package monitoring tests ../alerts.yaml and ../grafana. Grafana's types and Prometheus' parser
// read them, and promtool evaluates the alerts (alerts_test.yaml).
package monitoring
