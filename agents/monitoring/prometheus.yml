# Scrapes a whole Godwit cluster through one agent. See operating/monitoring.md in the manual.
# Put your agent's address in `url`. The files that are named here belong beside this one.
global:
  scrape_interval: 30s
  evaluation_interval: 30s

rule_files:
  - /usr/share/godwit/monitoring/alerts.yml

scrape_configs:
  - job_name: godwit
    scheme: https
    tls_config: &godwit_tls
      ca_file: godwit-https.crt    # a copy of the agent's /var/lib/godwit/https.crt
      server_name: godwit          # the name in that certificate, on every agent
      cert_file: godwit-user.pem   # from: godwit ca issue --user prometheus --role read
      key_file: godwit-user.pem
    http_sd_configs:
      - url: https://node1.example.org:7443/targets
        refresh_interval: 30s
        tls_config: *godwit_tls
