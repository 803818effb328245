#!/bin/sh
# The data directory and its owner are kept, even on purge.
set -e
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
case "$1" in
purge | 0)
  rmdir /var/lib/detcd 2>/dev/null || [ ! -d /var/lib/detcd ] || echo "detcd's data was kept in /var/lib/detcd."
  ;;
esac
