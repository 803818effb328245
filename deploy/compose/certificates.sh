#!/bin/sh
# Creates a CA, a certificate for each member of compose.yaml, and a client certificate in ./tls.
# Requires OpenSSL 3.
set -eu
cd "$(dirname "$0")"
umask 022
mkdir -m 700 tls # protects the keys, which must be world-readable for the containers' user
cd tls

new() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes "$@"; }
new -days 3650 -subj /CN=detcd-authority -keyout ca.key -out ca.pem

issue() { # common name, SANs
  mkdir "$1"
  new -CA ca.pem -CAkey ca.key -days 365 -subj "/CN=$1" -addext basicConstraints=critical,CA:FALSE -addext "subjectAltName=$2" \
    -keyout "$1/key.pem" -out "$1/cert.pem"
  cp ca.pem "$1/ca.pem"
  chmod 644 "$1/key.pem"
}
for member in m1 m2 m3; do
  issue $member "DNS:$member,DNS:localhost,IP:127.0.0.1"
done
issue client DNS:client
