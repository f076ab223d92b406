# Every field.
program: /opt/product/bin/productd
arguments: [--state-dir, /srv/harness/product/state]
environment: { PRODUCT_LOG: debug }
state_folder: /srv/harness/product/state
port: 6443
init_config: { region: north }
