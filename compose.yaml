# A server and four signers on one host, from the images of `make packages`. It is for trying things out,
# because an attacker on this host controls all signers. docs/start/install.md has the commands before the first `up`.
x-hardened: &hardened
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-signer: &signer
  <<: *hardened
  image: localhost/strongroom-signer:${STRONGROOM_VERSION:-0.9.0-dev}
  command: [run]
  # Signers only listen. The server reaches them, and this host reaches their halt ports.
  networks: [signers]

services:
  server:
    <<: *hardened
    image: localhost/strongroom-server:${STRONGROOM_VERSION:-0.9.0-dev}
    command: [run]
    ports: ["127.0.0.1:3008:3008"]
    volumes: ["./deployment/server:/etc/strongroom", "./deployment/work:/work", "server-data:/var/lib/strongroom"]
    networks: [signers, nodes, stores]

  signer-1:
    <<: *signer
    volumes: ["./deployment/signer-1:/etc/strongroom", "signer-1-data:/var/lib/strongroom-signer"]
  signer-2:
    <<: *signer
    volumes: ["./deployment/signer-2:/etc/strongroom", "signer-2-data:/var/lib/strongroom-signer"]
  signer-3:
    <<: *signer
    volumes: ["./deployment/signer-3:/etc/strongroom", "signer-3-data:/var/lib/strongroom-signer"]
  signer-4:
    <<: *signer
    volumes: ["./deployment/signer-4:/etc/strongroom", "signer-4-data:/var/lib/strongroom-signer"]

  # The other services start only if they are named: `docker compose up postgres`.
  postgres:
    image: postgres:17
    profiles: [development]
    environment:
      POSTGRES_USER: strongroom
      POSTGRES_DB: strongroom
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres-password
      POSTGRES_INITDB_ARGS: --data-checksums
    secrets: [postgres-password]
    volumes: [postgres-data:/var/lib/postgresql/data]
    networks: [stores]

  # For development: without TLS and users. docs/operate/ha.md says what production needs.
  kurrentdb:
    image: kurrentplatform/kurrentdb:25.1
    profiles: [development]
    environment:
      KURRENTDB_INSECURE: "true"
      KURRENTDB_RUN_PROJECTIONS: None
      # One append may hold payloads of 1 MiB, and the server's default is 1 MiB in all.
      KURRENTDB_MAX_APPEND_SIZE: "15728640"
    volumes: [kurrentdb-data:/var/lib/kurrentdb]
    networks: [stores]

  vault:
    image: hashicorp/vault:1.20
    profiles: [development]
    cap_add: [IPC_LOCK]
    volumes: [vault-data:/vault/file]
    networks: [stores]

  bitcoind:
    image: bitcoin/bitcoin:29
    profiles: [development]
    command: ["-regtest", "-server", "-rpcbind=0.0.0.0", "-rpcallowip=0.0.0.0/0", "-fallbackfee=0.0001"]
    volumes: [bitcoind-data:/home/bitcoin/.bitcoin]
    networks: [nodes]

  anvil:
    image: ghcr.io/foundry-rs/foundry:v1.7.1
    profiles: [development]
    entrypoint: ["anvil", "--host", "0.0.0.0"]
    networks: [nodes]

networks:
  signers:
    internal: true
  nodes:
  stores:
    internal: true

volumes:
  server-data:
  signer-1-data:
  signer-2-data:
  signer-3-data:
  signer-4-data:
  postgres-data:
  kurrentdb-data:
  vault-data:
  bitcoind-data:

secrets:
  postgres-password: {file: ./deployment/postgres-password}
