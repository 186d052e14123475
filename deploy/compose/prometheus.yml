global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files: [alerts.yml]

# A job has one token, and each node has its own. Prometheus reads the file at each scrape.
scrape_configs:
  - job_name: alice
    authorization: {credentials_file: /run/tokens/alice}
    static_configs: [{targets: ["alice:8002"], labels: {job: quorate, instance: alice}}]
  - job_name: bob
    authorization: {credentials_file: /run/tokens/bob}
    static_configs: [{targets: ["bob:8002"], labels: {job: quorate, instance: bob}}]
  - job_name: carol
    authorization: {credentials_file: /run/tokens/carol}
    static_configs: [{targets: ["carol:8002"], labels: {job: quorate, instance: carol}}]
  - job_name: dave
    authorization: {credentials_file: /run/tokens/dave}
    static_configs: [{targets: ["dave:8002"], labels: {job: quorate, instance: dave}}]
