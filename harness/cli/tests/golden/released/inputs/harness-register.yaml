workload: register
reads: log
data-layer: true
nemesis: io-error/errno=EIO/ops=write+sync/share=30%:leader,lose-writes:minority
concurrency: 12
seed: "12"
