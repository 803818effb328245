name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  # Each night uses new seeds.
  torture:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        include:
          - {from: "00", with: FOR=2h SEEDS=12 ETCD=bin/etcd}
          - {from: "20", with: FOR=2h}
          - {from: "40", with: FOR=1h SEEDS=6 RACE=1}
          - {from: "60", with: FOR=30m SEEDS=10 OLD=bin/old}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - name: build stock etcd, and the last release
        run: |
          mkdir "$RUNNER_TEMP/etcd"
          go -C "$RUNNER_TEMP/etcd" mod init stock
          go -C "$RUNNER_TEMP/etcd" get go.etcd.io/etcd/server/v3@v3.7.5
          go -C "$RUNNER_TEMP/etcd" build -o "$PWD/bin/etcd" go.etcd.io/etcd/server/v3
          git worktree add "$RUNNER_TEMP/old" e0b3f8e9
          go -C "$RUNNER_TEMP/old" build -o "$PWD/bin/old" ./cmd/detcd
      - if: contains(matrix.with, 'OLD=')
        name: upgrade from the last release
        run: DETCD_E2E_PREVIOUS=$PWD/bin/old go test ./internal/e2e -run Upgrade_From
      - run: sudo sysctl kernel.yama.ptrace_scope=0 # for the slow disk
      - run: make torture ${{ matrix.with }} SEED=${{ github.run_number }}${{ matrix.from }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: torture-${{ matrix.from }}
          path: |
            tmp/torture/*.html
            tmp/torture/*/*/m?.*
  simulator:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: go run -pgo=cmd/detcd-sim/soak.pgo ./cmd/detcd-sim -keep-going -for=150m -from=${{ github.run_number }}00000
  large-cluster:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: go run ./cmd/detcd-sim -keep-going -members=25 -seeds=40 -limit=10m -from=${{ github.run_number }}00000
  coverage:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make coverage
      - uses: actions/upload-artifact@v4
        if: always()
        with: {name: unreached, path: tmp/coverage/unreached.txt}
  detcdtest:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the go command derives a version from the history
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make detcdtest-test
  model:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make model
  runbooks:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # an upgrade test builds an earlier commit
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - uses: mamba-org/setup-micromamba@v2 # installs etcd 3.4
      - run: sudo -E env "PATH=$PATH" make runbooks # some tests mount disks
      - run: sudo -E env "PATH=$PATH" make migration-test
  sweep:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make sweep
  # Each night draws a new seed. A failed call or unequal results fail the job, a poor ratio does not.
  features:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make bench-features -s | tee features.txt
        shell: bash # with pipefail
      - if: always()
        run: (echo '```'; cat features.txt; echo '```') >> "$GITHUB_STEP_SUMMARY"
  displays:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - run: sudo env "PATH=$PATH" CI=true GOFLAGS=-buildvcs=false make displays-test # mounts a small disk
  s3:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - uses: mamba-org/setup-micromamba@v2 # installs the servers
      - run: make s3-test
  chart:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - uses: mamba-org/setup-micromamba@v2 # installs Kubernetes and Helm
      - run: sudo apt-get update && sudo apt-get install -y nftables && sudo modprobe br_netfilter
      - run: sudo -E env "PATH=$PATH" make chart-test
  kubernetes:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - uses: mamba-org/setup-micromamba@v2 # installs the control plane
      - run: make kube-binaries
      - run: make kube-test
  oracle:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # upgrades begin with the previous release
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: sudo -E env "PATH=$PATH" make oracle FROM=${{ github.run_number }}000 # mounts disks
  # Each night runs one seventh of the mutants, so a week covers all.
  mutants:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make mutants MUTANTS="-shard=$(date -u +%u)/7 -shrink=false -alone=0 -seeds=2000"
  fuzz:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make fuzz-all FUZZTIME=4m
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: fuzz-inputs
          path: "**/testdata/fuzz"
  # All tests with their nightly repetitions, and no cached result.
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - run: go clean -testcache
      - run: make ui-check # installs the packages that the web UI's tests need
      - run: make test-full -k LONG=1 CI= # tests that need root or more tools are skipped
