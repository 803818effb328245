# A three-member test cluster with mTLS on one machine.
# The image is not public yet: build it with `make image`, and load it (deploy/README.md).
#
# Run these commands in this directory. Repeating them renews the certificates. With rootless
# Docker, pass --user 0. chmod lets the containers' user read its keys; tls itself stays private.
#
#   install -d -m 700 tls
#   docker run --rm --user "$(id -u):$(id -g)" -v "$PWD/tls:$PWD/tls" ghcr.io/detcd/detcd:0.5.0 \
#     detcdutl certs "$PWD/tls" --client client \
#     --member m1=localhost:12379,m1 --member m2=localhost:22379,m2 --member m3=localhost:32379,m3
#   chmod -R a+rX tls/members/* tls/clients/client
#   docker compose up -d
#   set -a && . tls/clients/client/client.env && set +a
#   detcdctl endpoint status -w table

x-member: &member
  image: ghcr.io/detcd/detcd:0.5.0
  restart: on-failure
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 10s
  healthcheck:
    test: [CMD, detcdctl, endpoint, health]
    interval: 10s
    timeout: 10s
    start_period: 60s

x-environment: &environment
  ETCD_DATA_DIR: /var/lib/etcd/data
  ETCD_INITIAL_CLUSTER: m1=https://m1:2380,m2=https://m2:2380,m3=https://m3:2380
  ETCD_INITIAL_CLUSTER_TOKEN: compose
  ETCD_LISTEN_PEER_URLS: https://0.0.0.0:2380
  ETCD_LISTEN_CLIENT_URLS: https://0.0.0.0:2379
  ETCD_CERT_FILE: /tls/member.pem
  ETCD_KEY_FILE: /tls/member.key
  ETCD_TRUSTED_CA_FILE: /tls/ca.pem
  ETCD_CLIENT_CERT_AUTH: "true"
  ETCD_PEER_CERT_FILE: /tls/peer.pem
  ETCD_PEER_KEY_FILE: /tls/peer.key
  ETCD_PEER_TRUSTED_CA_FILE: /tls/peer-ca.pem
  ETCD_PEER_CLIENT_CERT_AUTH: "true"
  # For detcdctl in the container: the health check, and `docker compose exec m1 detcdctl ...`
  ETCDCTL_ENDPOINTS: https://localhost:2379
  ETCDCTL_CACERT: /client/ca.pem
  ETCDCTL_CERT: /client/client.pem
  ETCDCTL_KEY: /client/client.key

services:
  m1:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m1
      ETCD_INITIAL_ADVERTISE_PEER_URLS: https://m1:2380
      ETCD_ADVERTISE_CLIENT_URLS: https://m1:2379
    ports: ["127.0.0.1:12379:2379"]
    volumes: ["m1:/var/lib/etcd", "./tls/members/m1:/tls:ro", "./tls/clients/client:/client:ro"]
  m2:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m2
      ETCD_INITIAL_ADVERTISE_PEER_URLS: https://m2:2380
      ETCD_ADVERTISE_CLIENT_URLS: https://m2:2379
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["m2:/var/lib/etcd", "./tls/members/m2:/tls:ro", "./tls/clients/client:/client:ro"]
  m3:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: m3
      ETCD_INITIAL_ADVERTISE_PEER_URLS: https://m3:2380
      ETCD_ADVERTISE_CLIENT_URLS: https://m3:2379
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["m3:/var/lib/etcd", "./tls/members/m3:/tls:ro", "./tls/clients/client:/client:ro"]

volumes:
  m1:
  m2:
  m3:
