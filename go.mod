module github.com/detcd/detcd

go 1.27.0

require (
	filippo.io/age v1.4.0 // encrypts backups
	github.com/anishathalye/porcupine v1.3.1 // searches histories for a linearization
	github.com/aws/aws-sdk-go-v2 v1.52.1 // profiles and credentials for backups, with the five below
	github.com/aws/aws-sdk-go-v2/config v1.34.9
	github.com/aws/aws-sdk-go-v2/credentials v1.22.9
	github.com/aws/aws-sdk-go-v2/feature/ec2/imds v1.20.23
	github.com/aws/aws-sdk-go-v2/service/sts v1.57.9
	github.com/aws/smithy-go v1.35.0
	github.com/cenkalti/backoff/v7 v7.1.5 // retries of downloads from a bucket
	github.com/cespare/xxhash/v2 v2.3.0 // state hash: the same on every platform, unlike hash/maphash
	github.com/cockroachdb/datadriven v1.0.3 // protocol scripts: commands and answers in text files, in tests only
	github.com/coreos/go-semver v0.3.1 // versions that a downgrade may name, read as etcd reads them
	github.com/coreos/go-systemd/v22 v22.8.0 // --log-outputs=systemd/journal
	github.com/dustin/go-humanize v1.1.0 // detcdctl writes sizes as etcdctl does
	github.com/golang-jwt/jwt/v5 v5.5.0
	github.com/gorilla/websocket v1.5.4-0.20240701034025-d67f41855da4 // frames of the gateway's streams for browsers
	github.com/grpc-ecosystem/go-grpc-middleware/providers/prometheus v1.1.1 // the gRPC proxy's own metrics
	github.com/grpc-ecosystem/grpc-gateway/v2 v2.35.0 // runs the JSON gateway handlers of etcd's api module
	github.com/johannesboyne/gofakes3 v1.4.0 // a server of S3 where SeaweedFS is missing, in tests only
	github.com/klauspost/compress v1.21.1 // Zstandard for the files of large values, and for snapshots on their way: the same bytes on every platform
	github.com/mattn/go-isatty v0.0.24 // detcd and detcdctl are kinder where a person looks
	github.com/mattn/go-runewidth v0.0.35 // tells whether a table fits a terminal
	github.com/miekg/dns v1.1.76 // a DNS server for the tests of discovery
	github.com/minio/minio-go/v7 v7.4.1 // the client of S3, for backups
	github.com/olekukonko/tablewriter v1.1.4 // detcdctl's tables: etcdctl's library at its version, for the same bytes
	github.com/petermattis/goid v0.0.0-20261202000921-637b57f4e54c // names goroutines where their schedules are explored, in tests only
	github.com/prometheus/client_golang v1.25.0 // /metrics
	github.com/prometheus/client_model v0.6.3 // the types of metrics
	github.com/prometheus/common v0.75.0 // reads metrics, and writes them into a report
	github.com/prometheus/procfs v0.23.0 // detcd-torture looks at the memory and the sockets of members; detcdctl lock finds its command's children
	github.com/rogpeppe/go-internal v1.16.0 // the line diff of detcdctl blame and restore, in O(n log n)
	github.com/spf13/cobra v1.10.2 // detcdctl's commands
	github.com/spf13/pflag v1.1.0 // detcdctl's flags, cobra's
	github.com/tetratelabs/wazero v1.12.0 // runs the simulator as wasip1, in tests only
	github.com/tidwall/btree v1.8.2 // tables with O(1) copies; not v2, whose fixed nodes of 63 rows make a write after a copy at least twice as slow
	go.etcd.io/bbolt v1.5.1 // checks the database files of backups, in tests only
	go.etcd.io/etcd/api/v3 v3.7.5 // the API: messages, errors, gateway handlers
	go.etcd.io/etcd/client/pkg/v3 v3.7.5 // detcdctl: SRV discovery, the log format
	go.etcd.io/etcd/client/v3 v3.7.5 // end-to-end tests use the stock client
	go.etcd.io/etcd/server/v3 v3.7.5 // the messages of the lock and election services, which the api module lacks; the v3 discovery service's client; its log, for detcdutl alone; its TCP gateway and proxy registration, for detcd-proxy alone
	go.etcd.io/raft/v3 v3.7.0 // v3.7 at least: v3.6 has a stale-read bug
	go.opentelemetry.io/otel v1.48.0 // --enable-distributed-tracing, with the four below
	go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc v1.48.0
	go.opentelemetry.io/otel/sdk v1.48.0
	go.opentelemetry.io/otel/trace v1.48.0
	go.opentelemetry.io/proto/otlp v1.12.0 // a collector for tests
	go.uber.org/zap v1.28.0
	go.yaml.in/yaml/v2 v2.4.5 // --config-file
	golang.org/x/crypto v0.62.0
	golang.org/x/net v0.65.0 // header compression of HTTP/2 (node/api/http2), and its frames, to tell gRPC from HTTP
	golang.org/x/sync v0.25.0
	golang.org/x/sys v0.51.0
	golang.org/x/term v0.49.0 // detcdctl asks for passwords without an echo
	golang.org/x/tools v0.54.0
	google.golang.org/genproto/googleapis/api v0.0.0-20261221170044-6871568f69e5 // a test reads the JSON gateway's routes with it
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5 // the details of gRPC errors, as the gateway writes them
	google.golang.org/grpc v1.86.0
	google.golang.org/protobuf v1.36.12
	gopkg.in/ini.v1 v1.68.0 // an AWS profile's S3 settings, which the SDK does not read
	gopkg.in/natefinch/lumberjack.v2 v2.2.1 // --enable-log-rotation, with etcd's settings
	mvdan.cc/sh/v3 v3.15.0 // quotes advised commands; the playground's shell
	pgregory.net/rapid v1.3.0 // property tests
)

require (
	filippo.io/edwards25519 v1.2.0 // indirect
	filippo.io/hpke v0.4.0 // indirect
	github.com/BurntSushi/toml v1.6.0 // indirect
	github.com/VividCortex/ewma v1.2.0 // indirect
	github.com/aws/aws-sdk-go-v2/internal/configsources v1.5.26 // indirect
	github.com/aws/aws-sdk-go-v2/internal/endpoints/v2 v2.8.26 // indirect
	github.com/aws/aws-sdk-go-v2/internal/v4a v1.5.26 // indirect
	github.com/aws/aws-sdk-go-v2/service/internal/accept-encoding v1.13.36 // indirect
	github.com/aws/aws-sdk-go-v2/service/internal/presigned-url v1.14.26 // indirect
	github.com/aws/aws-sdk-go-v2/service/signin v1.16.9 // indirect
	github.com/aws/aws-sdk-go-v2/service/sso v1.41.9 // indirect
	github.com/aws/aws-sdk-go-v2/service/ssooidc v1.46.9 // indirect
	github.com/beorn7/perks v1.0.1 // indirect
	github.com/bgentry/speakeasy v0.2.0 // indirect
	github.com/cheggaaa/pb/v3 v3.1.7 // indirect
	github.com/clipperhouse/displaywidth v0.11.0 // indirect
	github.com/clipperhouse/uax29/v2 v2.7.0 // indirect
	github.com/fatih/color v1.19.0 // indirect
	github.com/go-logr/logr v1.4.4 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	github.com/golang/protobuf v1.5.4 // indirect
	github.com/google/go-cmp v0.7.0 // indirect
	github.com/google/uuid v1.6.0 // indirect
	github.com/grpc-ecosystem/go-grpc-middleware/v2 v2.3.3 // indirect
	github.com/inconshreveable/mousetrap v1.1.0 // indirect
	github.com/jonboulle/clockwork v0.5.0 // indirect
	github.com/klauspost/cpuid/v2 v2.4.0 // indirect
	github.com/klauspost/crc32 v1.3.0 // indirect
	github.com/mattn/go-colorable v0.1.15 // indirect
	github.com/minio/crc64nvme v1.1.1 // indirect
	github.com/minio/md5-simd v1.1.2 // indirect
	github.com/munnerz/goautoneg v0.0.0-20191010083416-a7dc8b61c822 // indirect
	github.com/olekukonko/cat v0.0.0-20250911104152-50322a0618f6 // indirect
	github.com/olekukonko/errors v1.2.0 // indirect
	github.com/olekukonko/ll v0.1.6 // indirect
	github.com/pandatix/go-abnf v0.5.5 // indirect
	github.com/philhofer/fwd v1.2.0 // indirect
	github.com/pmezard/go-difflib v1.0.1-0.20181226105442-5d4384ee4fb2 // indirect
	github.com/rs/xid v1.6.0 // indirect
	github.com/ryszard/goskiplist v0.0.0-20150312221310-2dfbae5fcf46 // indirect
	github.com/sirupsen/logrus v1.10.2 // indirect
	github.com/soheilhy/cmux v0.1.5 // indirect
	github.com/tinylib/msgp v1.6.4 // indirect
	github.com/tmc/grpc-websocket-proxy v0.0.0-20220101234140-673ab2c3ae75 // indirect
	github.com/xiang90/probing v0.0.0-20221125231312-a49e3df8f510 // indirect
	github.com/zeebo/xxh3 v1.1.0 // indirect
	go.etcd.io/etcd/etcdctl/v3 v3.7.5 // indirect
	go.etcd.io/etcd/etcdutl/v3 v3.7.5 // indirect
	go.etcd.io/etcd/pkg/v3 v3.7.5 // indirect
	go.opentelemetry.io/auto/sdk v1.2.2 // indirect
	go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc v0.72.0 // indirect
	go.opentelemetry.io/otel/exporters/otlp/otlptrace v1.48.0 // indirect
	go.opentelemetry.io/otel/log v1.48.0 // indirect
	go.opentelemetry.io/otel/metric v1.48.0 // indirect
	go.shabbyrobe.org/gocovmerge v0.0.0-20230507111327-fa4f82cfbf4d // indirect
	go.uber.org/multierr v1.11.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/exp/typeparams v0.0.0-20260811152304-ee035b5b010f // indirect
	golang.org/x/mod v0.44.0 // indirect
	golang.org/x/text v0.45.0 // indirect
	golang.org/x/time v0.15.0 // indirect
	honnef.co/go/tools v0.8.2 // indirect
	k8s.io/utils v0.0.0-20260108192941-914a6e750570 // indirect
	sigs.k8s.io/yaml v1.6.0 // indirect
)

tool (
	go.etcd.io/etcd/etcdctl/v3
	go.etcd.io/etcd/etcdutl/v3
	honnef.co/go/tools/cmd/staticcheck
)
