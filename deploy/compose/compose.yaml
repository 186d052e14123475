# Four nodes with Prometheus and Grafana, on one machine. docs/operate/containers.md#compose has the commands.
name: quorate

x-container: &container
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: [/tmp]

x-node: &node
  <<: *container
  image: ${QUORATE_IMAGE:-quorate:0.8.0}
  # Docker would look for a name without a registry on Docker Hub, where the image is not ours.
  pull_policy: never
  stop_grace_period: 60s
  secrets: [password]
  healthcheck:
    test: [CMD, /usr/bin/quorate, node, status]
    interval: 5s
    start_period: 1m

x-settings: &settings
  QUORATE_KEYSTORE_PASSWORD_FILE: /run/secrets/password

# Each node announces its name, because its IP address can change with a restart.
services:
  alice:
    <<: *node
    environment:
      <<: *settings
      QUORATE_NETWORK_EXTERNAL: /dns/alice/tcp/7002
      QUORATE_API_PUBLIC_URL: http://alice:8002
    volumes: ["alice:/var/lib/quorate"]
    ports: ["127.0.0.1:8002:8002"]

  bob:
    <<: *node
    environment:
      <<: *settings
      QUORATE_NETWORK_EXTERNAL: /dns/bob/tcp/7002
      QUORATE_API_PUBLIC_URL: http://bob:8002
    volumes: ["bob:/var/lib/quorate"]
    ports: ["127.0.0.1:8003:8002"]

  carol:
    <<: *node
    environment:
      <<: *settings
      QUORATE_NETWORK_EXTERNAL: /dns/carol/tcp/7002
      QUORATE_API_PUBLIC_URL: http://carol:8002
    volumes: ["carol:/var/lib/quorate"]
    ports: ["127.0.0.1:8004:8002"]

  dave:
    <<: *node
    environment:
      <<: *settings
      QUORATE_NETWORK_EXTERNAL: /dns/dave/tcp/7002
      QUORATE_API_PUBLIC_URL: http://dave:8002
    volumes: ["dave:/var/lib/quorate"]
    ports: ["127.0.0.1:8005:8002"]

  prometheus:
    <<: *container
    image: prom/prometheus:v3.17.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus]
    volumes:
      - prometheus:/prometheus
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - ./secrets/tokens:/run/tokens:ro
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    <<: *container
    image: grafana/grafana:13.2.1
    environment:
      # Everybody on this machine may look, and there is no account with a default password.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/dashboards/quorate.json
    volumes:
      - grafana:/var/lib/grafana
      - ./grafana-datasources.yml:/etc/grafana/provisioning/datasources/quorate.yml:ro
      - ./grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/quorate.yml:ro
      - ../monitoring/dashboard.json:/etc/dashboards/quorate.json:ro
    ports: ["127.0.0.1:3000:3000"]

secrets:
  password:
    file: secrets/password

volumes:
  alice:
  bob:
  carol:
  dave:
  prometheus:
  grafana:
