# Where the answer of a later binary differs from the released one on purpose. The tests hold each entry against both: one that does
# not apply, or no longer, is an error, and so is a difference that is not listed.
#
# - frozen: exits                  # the frozen file
#   case: check --checker …       # the command or the stored file, as the failed test names it
#   place: exit                    # where in the answer
#   released: 0
#   now: 2
#   reason: why the released answer was wrong
- frozen: keys
  case: show --json
  place: .report
  released: [string]
  now: ["null"]
  reason: the path of a page that is not there
- frozen: keys
  case: show --json results/runs/lxd-membership-kill/20261218T020739Z-0263
  place: .report
  released: [string]
  now: ["null"]
  reason: the path of a page that is not there
- frozen: plans
  case: run --dry-run --json --nemesis @lanes-triggers.yaml --workload membership --seed 198
  place: exit
  released: 0
  now: 254
  reason: the dry run passed a trigger on a source that dqlite lacks, which no run could use
- frozen: plans
  case: run --dry-run --json --seed 7 --system dqlite@app --workload bank --voters 5 --stand-bys 1 --snapshot-threshold 64 --snapshot-trailing 128 --roles-interval 2s --network-latency 20ms --nemesis stall-io/file=snapshot-*
  place: exit
  released: 0
  now: 254
  reason: the dry run passed stall-io without --data-layer, which no run could use
- frozen: exits
  case: run --dry-run --system lxd --data-size 64MiB
  place: exit
  released: 254
  now: 0
  reason: LXD's data folder could not have a size of its own
