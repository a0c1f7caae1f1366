# Three members that serve nobody without a login (docs/start/containers.md). Set ETCD_ROOT_PASSWORD, then run
# `docker compose up -d` in this directory. The image comes from `docker build -t quorate:local .` at the top.
x-member: &member
  image: quorate:local
  restart: unless-stopped
  user: "65532"
  read_only: true
  # The peer port needs no login, so it listens only in the network `peers`. There, the members find each other here.
  extra_hosts:
    - etcd1:${PEER_NET:-10.238.0}.11
    - etcd2:${PEER_NET:-10.238.0}.12
    - etcd3:${PEER_NET:-10.238.0}.13
  healthcheck:
    test: [CMD, etcdctl, endpoint, health]
    interval: 10s
    timeout: 8s
    retries: 3
    start_period: 2m

x-environment: &environment
  ETCD_DATA_DIR: /var/lib/etcd/data
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
  ETCD_AUTO_COMPACTION_RETENTION: 1h
  ETCD_ROOT_PASSWORD: ${ETCD_ROOT_PASSWORD:?set it to the password that root shall have}
  QUORATE_PLUGINS: /etc/quorate/plugins.toml
  # For etcdctl inside the containers, such as that of the health check.
  ETCDCTL_USER: root:${ETCD_ROOT_PASSWORD}

services:
  etcd1:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: etcd1
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
      ETCD_LISTEN_PEER_URLS: http://${PEER_NET:-10.238.0}.11:2380
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
    networks:
      default: {}
      peers:
        ipv4_address: ${PEER_NET:-10.238.0}.11
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["etcd1:/var/lib/etcd", "./plugins.toml:/etc/quorate/plugins.toml:ro"]

  etcd2:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: etcd2
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
      ETCD_LISTEN_PEER_URLS: http://${PEER_NET:-10.238.0}.12:2380
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
    networks:
      default: {}
      peers:
        ipv4_address: ${PEER_NET:-10.238.0}.12
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["etcd2:/var/lib/etcd", "./plugins.toml:/etc/quorate/plugins.toml:ro"]

  etcd3:
    <<: *member
    environment:
      <<: *environment
      ETCD_NAME: etcd3
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
      ETCD_LISTEN_PEER_URLS: http://${PEER_NET:-10.238.0}.13:2380
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
    networks:
      default: {}
      peers:
        ipv4_address: ${PEER_NET:-10.238.0}.13
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["etcd3:/var/lib/etcd", "./plugins.toml:/etc/quorate/plugins.toml:ro"]

# Put your clients into `default`, and never into `peers`. If these addresses are in use, set PEER_NET.
networks:
  default: {}
  peers:
    internal: true
    ipam:
      config:
        - subnet: ${PEER_NET:-10.238.0}.0/28

volumes:
  etcd1:
  etcd2:
  etcd3:
