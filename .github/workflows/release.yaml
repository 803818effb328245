# A tag vX.Y.Z releases that version: packages, archives and both images.
name: release
on:
  push: {tags: ["v*"]}
permissions: {contents: write, packages: write}
jobs:
  test:
    uses: ./.github/workflows/test.yaml
  release:
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0}
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make release-tag TAG="$GITHUB_REF_NAME"
      - run: docker login ghcr.io --username "${{ github.actor }}" --password-stdin <<< "${{ secrets.GITHUB_TOKEN }}"
      - run: make release PUSH=ghcr.io/detcd/detcd PUSH_ETCD=ghcr.io/detcd/etcd
      - run: gh release create "$GITHUB_REF_NAME" --generate-notes dist/*.deb dist/*.rpm dist/*.tar dist/*.tar.gz dist/SHA256SUMS
        env: {GH_TOKEN: "${{ github.token }}"}
