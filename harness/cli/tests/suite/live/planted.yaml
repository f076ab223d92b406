# A queue and a counter in a file that the clients share. --set bug=NAME plants a bug.
name: planted
program: sleep
start: sleep 600
write: "true"
leader: echo n2
settle: 2s
options: {bug: none}
files: [client.py]
client: {run: "python3 -IS {files}/client.py", workloads: [queue, counter]}
