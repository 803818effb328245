# The .deb and the .rpm; `make packages` sets ARCH, VERSION, DIST (where the binaries are) and SOURCE_DATE_EPOCH.
name: detcd
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
release: "1"
section: database
priority: optional
maintainer: The detcd authors <https://github.com/detcd/detcd>
description: |
  Replicated key-value store with the etcd v3 API.
  Includes the detcd server with a systemd unit, the detcdctl client,
  the detcdutl offline tool, the detcd-sim simulator, and the manual.
vendor: detcd
homepage: https://github.com/detcd/detcd
license: Apache-2.0
rpm:
  group: Applications/Databases
  summary: Replicated key-value store with the etcd v3 API
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [shadow-utils]
contents:
  - {src: "${DIST}/linux-${ARCH}/detcd", dst: /usr/bin/detcd, expand: true, file_info: {mode: 0755}}
  - {src: "${DIST}/linux-${ARCH}/detcdctl", dst: /usr/bin/detcdctl, expand: true, file_info: {mode: 0755}}
  - {src: "${DIST}/linux-${ARCH}/detcdutl", dst: /usr/bin/detcdutl, expand: true, file_info: {mode: 0755}}
  - {src: "${DIST}/linux-${ARCH}/detcd-proxy", dst: /usr/bin/detcd-proxy, expand: true, file_info: {mode: 0755}}
  - {src: "${DIST}/linux-${ARCH}/detcd-sim", dst: /usr/bin/detcd-sim, expand: true, file_info: {mode: 0755}}
  - {src: ../systemd/detcd.service, dst: /usr/lib/systemd/system/detcd.service, file_info: {mode: 0644}}
  - {src: ../systemd/detcd-drill.service, dst: /usr/lib/systemd/system/detcd-drill.service, file_info: {mode: 0644}}
  - {src: ../systemd/detcd-drill.timer, dst: /usr/lib/systemd/system/detcd-drill.timer, file_info: {mode: 0644}}
  # These can hold credentials. systemd reads them as root.
  - {src: ../systemd/detcd-drill.default, dst: /etc/default/detcd-drill, type: "config|noreplace", file_info: {mode: 0600}}
  - {src: ../systemd/detcd.default, dst: /etc/default/detcd, type: "config|noreplace", file_info: {mode: 0600}}
  - {src: "${DIST}/share/man/detcd.8.gz", dst: /usr/share/man/man8/detcd.8.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${DIST}/share/man/detcdctl.1.gz", dst: /usr/share/man/man1/detcdctl.1.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${DIST}/share/man/detcdutl.1.gz", dst: /usr/share/man/man1/detcdutl.1.gz, expand: true, file_info: {mode: 0644}}
  - {src: "${DIST}/share/bash/detcdctl", dst: /usr/share/bash-completion/completions/detcdctl, expand: true, file_info: {mode: 0644}}
  - {src: "${DIST}/share/bash/detcdutl", dst: /usr/share/bash-completion/completions/detcdutl, expand: true, file_info: {mode: 0644}}
  - {src: "${DIST}/share/zsh/detcdctl", dst: /usr/share/zsh/vendor-completions/_detcdctl, expand: true, packager: deb, file_info: {mode: 0644}}
  - {src: "${DIST}/share/zsh/detcdutl", dst: /usr/share/zsh/vendor-completions/_detcdutl, expand: true, packager: deb, file_info: {mode: 0644}}
  - {src: "${DIST}/share/zsh/detcdctl", dst: /usr/share/zsh/site-functions/_detcdctl, expand: true, packager: rpm, file_info: {mode: 0644}}
  - {src: "${DIST}/share/zsh/detcdutl", dst: /usr/share/zsh/site-functions/_detcdutl, expand: true, packager: rpm, file_info: {mode: 0644}}
  - {src: "${DIST}/share/fish/detcdctl", dst: /usr/share/fish/vendor_completions.d/detcdctl.fish, expand: true, file_info: {mode: 0644}}
  - {src: "${DIST}/share/fish/detcdutl", dst: /usr/share/fish/vendor_completions.d/detcdutl.fish, expand: true, file_info: {mode: 0644}}
  - {src: "${DIST}/doc", dst: /usr/share/doc/detcd, type: tree, expand: true}
  - {src: ../../LICENSE, dst: /usr/share/doc/detcd/copyright, file_info: {mode: 0644}}
scripts:
  postinstall: scripts/postinstall.sh
  preremove: scripts/preremove.sh
  postremove: scripts/postremove.sh
