# A writer and a standby with a second copy in an object store, all on one machine: to try a takeover,
# not to survive the machine. It needs Docker Compose 2.23.1 or newer. From the top of the repository:
#   docker compose -f docs/deploy/compose-bucket.yaml up
# The servers answer on the ports 8080 and 8081 of this machine, and /readyz succeeds on the writer.
# Kill that one, and the other takes over after 20 seconds. Only this machine can reach them, which
# is why they run without access control.
x-oncelog: &oncelog
  image: oncelog
  command: [serve, --insecure, --allow-host, localhost]
  environment:
    ONCELOG_BUCKET: s3://oncelog/demo
    ONCELOG_BUCKET_ENDPOINT: http://s3:7070
    AWS_ACCESS_KEY_ID: &user oncelog
    AWS_SECRET_ACCESS_KEY: &password only-for-trying
    ONCELOG_SECRET_KEY_FILE: /secret.key
  configs: [{source: secret-key, target: /secret.key}]
  # A writer that has been replaced exits with 1, and comes back as a standby.
  restart: on-failure
  # The image's check asks /readyz, and would call the standby unhealthy.
  healthcheck: {disable: true}
  depends_on: {init: {condition: service_completed_successfully}}

services:
  s3:
    image: docker.io/versity/versitygw:v1.12.0 # Versity S3 Gateway
    # A folder in its data directory is a bucket.
    entrypoint: [sh, -c, "mkdir -p /data/oncelog && exec versitygw --quiet --keep-alive posix /data"]
    environment: {ROOT_ACCESS_KEY: *user, ROOT_SECRET_KEY: *password, VGW_PORT: ":7070", VGW_HEALTH: /health}
    healthcheck: {test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:7070/health"], interval: 2s, retries: 30}
    volumes: [s3:/data]

  init:
    <<: *oncelog
    build: {context: ../.., dockerfile: docs/deploy/Containerfile}
    command: [bucket, init, --if-not-exists, "s3://oncelog/demo"]
    restart: "no"
    depends_on: {s3: {condition: service_healthy}}

  oncelog-1: {<<: *oncelog, hostname: oncelog-1, ports: ["127.0.0.1:8080:8080"], volumes: ["oncelog-1:/data"]}
  oncelog-2: {<<: *oncelog, hostname: oncelog-2, ports: ["127.0.0.1:8081:8080"], volumes: ["oncelog-2:/data"]}

# All servers of a store need the same secret key. This one is public, so it is only for trying.
configs:
  secret-key: {content: only-for-trying-only-for-trying-only-for-trying}

volumes: {s3: , oncelog-1: , oncelog-2: }
