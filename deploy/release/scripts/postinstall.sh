#!/bin/sh
# Creates the service user. The service is not started or restarted: an upgrade needs a rolling
# restart, which the operator coordinates.
set -e
if ! getent passwd detcd >/dev/null; then
  useradd --system --user-group --home-dir /var/lib/detcd --no-create-home --shell /usr/sbin/nologin --comment detcd detcd
fi
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
