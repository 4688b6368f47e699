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
  # With this, `docker compose up --wait` waits for the cluster. Compose does not restart an unhealthy container.
  healthcheck:
    test: [CMD, health-check.mjs, ready]
    interval: 10s
    start_period: 2m

x-environment: &environment
  CLUSTER_SECRET: ${CLUSTER_SECRET:?put CLUSTER_SECRET into the file .env, see README.md}
  CLUSTER_EMBEDDED_NETWORK: ${CLUSTER_EMBEDDED_NETWORK:-public}
  CLUSTER_RAFT_BOOTSTRAPEXPECT: "3"
  CLUSTER_RETRYJOIN: peer0,peer1,peer2
  CLUSTER_RETRYINTERVAL: 2s

# Each peer advertises its name, because a container may get another address at each start.
services:
  peer0:
    <<: *peer
    hostname: peer0
    command: [daemon, --advertise=peer0]
    volumes: ["peer0:/data/ipfs-cluster"]
    environment:
      <<: *environment
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: /ip4/0.0.0.0/tcp/9094
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: /ip4/0.0.0.0/tcp/8080
    # Only on loopback, because the API has no password.
    ports: ["127.0.0.1:9094:9094", "127.0.0.1:8080:8080"]

  peer1:
    <<: *peer
    hostname: peer1
    command: [daemon, --advertise=peer1]
    volumes: ["peer1:/data/ipfs-cluster"]
    environment: *environment

  peer2:
    <<: *peer
    hostname: peer2
    command: [daemon, --advertise=peer2]
    volumes: ["peer2:/data/ipfs-cluster"]
    environment: *environment

volumes:
  peer0:
  peer1:
  peer2:
