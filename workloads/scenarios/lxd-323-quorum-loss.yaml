title: Two of four LXD members stop at once, and a majority of voters finds no leader
link: https://github.com/canonical/dqlite/issues/323
summary: >-
  A cluster has three voters and a stand-by. A follower shuts down, and the leader promotes the stand-by in its place.
  Before it demotes the follower, the leader shuts down too and transfers leadership to that follower. The demotion now
  hits the leader. A short pause of the stand-by holds this window open. The outage lasts until the follower exits,
  which a running operation delays.
symptoms: >-
  Most voters run, yet clients log "no known leader" and "no available dqlite leader server found". The voters name a
  leader that is no voter and denies that it leads.
root-cause: >-
  A raft leader kept leading after its own demotion was committed, and its heartbeats prevented an election. A dqlite
  node names the leader only while it is a voter, so clients could not confirm this one (canonical/raft issue 234).
fault-type: two concurrent graceful stops
workload: a few writes and reads
versions:
  affected: raft up to 0.11.2
  fixed: raft 0.11.3
  seen-here:
    - raft 0.11.2 with dqlite 1.9.0 and assertions, under LXD 5.0.2 and under go-dqlite 1.10.0's demo
options: {system: lxd, workload: set, nodes: 4, rate: 2, concurrency: 2, time-limit: 4m}
constants:
  # The stand-by answers the leader when its promotion is complete.
  promoted: github.com/lxc/lxd/lxd/response.(*syncResponse).Render
  # An election takes 3 to 6 s.
  patience: 15s
  # Starts an operation that the shutdown waits for: an image import from a silent server on the same node.
  busy: >-
    touch /tmp/busy; setsid perl -MIO::Socket::INET -e 'my $s = IO::Socket::INET->new(LocalAddr => "127.0.0.1:8099", Listen => 1,
    ReuseAddr => 1) or die; exit if fork; alarm 120; sleep 1 while -e "/tmp/busy"' </dev/null >/dev/null 2>&1 &&
    LXD_DIR=/srv/harness/lxd/data lxc query -X POST /1.0/images -d '{"source": {"type": "url", "url": "http://127.0.0.1:8099"}}' >/dev/null
suites:
  trixie: {constants: {promoted: github.com/canonical/lxd/lxd/response.(*syncResponse).Render}}
steps:
  - {view: "raft:n4:stand-by", via: n1}
  - {shell: $busy, via: n2}
  - {fault: "pause:n4@fn=$promoted", as: window}
  - {fault: "stop:n2", as: follower, background: true}
  - await: window
  - {fault: "stop:n1", as: old-leader, background: true}
  - {pick: leader, via: n2, as: successor, within: 10s}
  - heal: window
  - {await: old-leader, within: 90s}
  - {check: quorum, as: quorum, within: 1s, expect: any}
  - {check: leader, via: n3+n4, as: led, within: $patience, expect: any}
  - {view: "raft:n2:voter", via: n3, as: votes, within: 100ms, expect: any}
  - {shell: rm /tmp/busy, via: n2}
  - {await: follower, within: 90s}
skip: [recover, settle, probes, final-reads]
reproduced:
  - all: [{step: led, outcome: fail, matches: does not lead}, {step: votes, outcome: fail}]
false-alarm:
  summary: Half of the voters or more are down. That is a real loss of quorum, and it logs the same lines.
  when: [{step: quorum, outcome: fail}]
variants:
  - name: at-once
    summary: The published order, without the pause. The leader and a busy follower stop within 200 ms, and the leader starts again.
    steps:
      - {view: "raft:n4:stand-by", via: n1}
      - {shell: $busy, via: n2}
      - {fault: "stop:n2", as: follower, background: true}
      - wait: 0ms..200ms
      - {fault: "stop:n1", as: old-leader}
      - heal: old-leader
      - {check: quorum, as: quorum, within: 10s, expect: any}
      - {check: leader, as: led, within: $patience, expect: any}
      - {view: "raft:n2:voter", via: n3, as: votes, within: 100ms, expect: any}
      - {shell: rm /tmp/busy, via: n2}
      - {await: follower, within: 90s}
  - name: long-order
    summary: The published longer order. Stop 1; stop 2; start both; stop 2 and 3 at once; start 2. Not seen to reproduce.
    steps:
      - {view: "raft:n4:stand-by", via: n1}
      - {fault: "stop:n1", as: first}
      - {fault: "stop:n2", as: second}
      - heal: first+second
      - {check: write, via: n1, within: 60s}
      - {check: write, via: n2, within: 60s}
      - {shell: $busy, via: n3}
      - {fault: "stop:n3", as: third, background: true}
      - {fault: "stop:n2", as: second-again}
      - heal: second-again
      - {check: quorum, as: quorum, within: 10s, expect: any}
      - {check: leader, as: led, within: $patience, expect: any}
      - {view: "raft:n3:voter", via: n4, as: votes, within: 100ms, expect: any}
      - {shell: rm /tmp/busy, via: n3}
      - {await: third, within: 90s}
    reproduced:
      - all: [{step: led, outcome: fail, matches: does not lead}, {step: votes, outcome: fail}]
      # These two never stop in the last round, so they deny leading only if they have no vote.
      - {step: led, outcome: fail, matches: "n[14] is named as the leader"}
  - name: demote
    summary: The cause alone, on dqlite-demo. The leader is told to make itself a spare.
    options: {system: dqlite}
    steps:
      - {pick: leader, as: old}
      - {assign: $old, role: spare, via: $old, expect: any}
      - {view: "raft:$old:spare", within: 5s}
      - {check: leader, as: led, within: $patience, expect: any}
      - {check: quorum, as: quorum, within: 1s, expect: any}
      - {view: "raft:$old:voter", via: $old, as: votes, within: 100ms, expect: any}
