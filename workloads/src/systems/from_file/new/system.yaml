# yaml-language-server: $schema=NAME/system.json
# Replace the commands by your product's, and delete what it lacks. Then: harness system check NAME.yaml
#
# In a command, {node} and {address} are the node that it is about, and {via-address} a member that was asked.
# {data} is an empty folder for the product's data, {run} one for sockets, and {files} has the files named below.
name: NAME
packages: [NAME-server]          # Debian packages, also for the commands; or give your build with --with-file
suites: [trixie]
program: NAME-server
ports: [7000]                    # the first is the one between members
files: [client.py]               # in the folder NAME
options: {heartbeat-ms: 100}     # --set heartbeat-ms=50
lists:
  peers: {of: members, each: "{address}:7000", separator: ","}

# It must stay in the foreground. The same command starts it again after a fault. For another account than root, set user.
start: NAME-server --name {node} --listen {address}:7000 --data {data} --peers {peers} --heartbeat {heartbeat-ms}
# Succeeds only if the cluster accepts a write through this node.
write: NAME-cli --server {address}:7000 put probe 1

# Each step is done for all initial members. With bootstrap in its place, only for the first, and the others join.
form:
  - start: true
# After the steps, the harness waits until the member is listed, or no longer is.
join:
  - at: via
    run: NAME-cli --server {via-address}:7000 add {node} {address}:7000
    retry: try again             # output after which the command is repeated
    refused: already a member    # output that proves that nothing happened; any other failure is indeterminate
  - start: true
remove:
  - at: via
    run: NAME-cli --server {via-address}:7000 remove {node}

# Each place where the product stores its members, as this node has it. Read it with pattern or with json.
sources:
  - label: memory
    run: NAME-cli --server {address}:7000 members
    pattern: '^(?<name>\S+) (?<address>\S+)'
# Prints the leader's name or address.
leader: NAME-cli --server {address}:7000 leader
settle: 10s                      # how long the sources may differ after a change or a fault

crashes: {assertion: "assertion .* failed"}
# Without a client, only membership is tested.
client:
  run: python3 {files}/client.py
  workloads: [set]
