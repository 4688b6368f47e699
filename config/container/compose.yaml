# Three peers on one machine, each with the embedded IPFS node. README.md has the commands.
name: quorate

x-peer: &peer
  image: quorate
  pull_policy: never
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 90s
  # The peers get every variable of this file, unless `environment` sets it.
  env_file: [{ path: .env, required: false }]
  # With this, `docker compose up --wait` waits for the cluster. Compose does not restart an unhealthy container.
  healthcheck:
    test: [CMD, health-check.mjs, ready]
    interval: 10s
    start_period: 2m
  environment:
    CLUSTER_SECRET: ${CLUSTER_SECRET:?put CLUSTER_SECRET and QUORATE_API_PASSWORD into the file .env, see README.md}
    CLUSTER_EMBEDDED_NETWORK: ${CLUSTER_EMBEDDED_NETWORK:-public}
    CLUSTER_RAFT_BOOTSTRAPEXPECT: ${CLUSTER_RAFT_BOOTSTRAPEXPECT:-3}
    CLUSTER_RETRYJOIN: ${CLUSTER_RETRYJOIN:-peer0,peer1,peer2}
    CLUSTER_RETRYINTERVAL: ${CLUSTER_RETRYINTERVAL:-2s}
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: ${CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS:-/ip4/0.0.0.0/tcp/9094}
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: ${CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS:-/ip4/0.0.0.0/tcp/8080}
    # The password of the API and the gateway. A cluster that already runs may lack it, but a new one does not start without it.
    QUORATE_API_PASSWORD: ${QUORATE_API_PASSWORD:-}
    QUORATE_REQUIRE_PASSWORD: ${QUORATE_REQUIRE_PASSWORD:-true}
    # Keeps the container running after `leave`, because a restarted peer would join again. `quorate-offline` needs it too.
    QUORATE_SUPERVISE: "true"

# Each peer advertises its name, because a container may get another address at each start.
# The ports are only on loopback, because they have no HTTPS. Before version 28, Docker lets the local network reach them anyway.
services:
  peer0:
    <<: *peer
    hostname: peer0
    command: [daemon, --advertise=peer0]
    volumes: ["peer0:/data/ipfs-cluster"]
    ports: ["127.0.0.1:9094:9094", "127.0.0.1:8080:8080"]

  peer1:
    <<: *peer
    hostname: peer1
    command: [daemon, --advertise=peer1]
    volumes: ["peer1:/data/ipfs-cluster"]
    ports: ["127.0.0.1:9194:9094", "127.0.0.1:8180:8080"]

  peer2:
    <<: *peer
    hostname: peer2
    command: [daemon, --advertise=peer2]
    volumes: ["peer2:/data/ipfs-cluster"]
    ports: ["127.0.0.1:9294:9094", "127.0.0.1:8280:8080"]

volumes:
  peer0:
  peer1:
  peer2:
