#!/bin/sh
# Stops the service on removal (dpkg passes "remove", rpm passes 0), but not on upgrade.
set -e
case "$1" in
remove | 0)
  if [ -d /run/systemd/system ]; then
    systemctl disable --now detcd.service detcd-drill.timer
  fi
  ;;
esac
