# A server that serves its own description. --set stale=NODE makes that node give another answer.
name: served
program: python3
ports: [8080]
options: {stale: none}
files: [server.py]
start: python3 -IS {files}/server.py {address} {node} {stale}
write: bash -c 'true </dev/tcp/'{address}/8080
settle: 2s
api: {description: GET /description, port: 8080}
