seeds: 10
matrix: { system: dqlite, workload: membership, time-limit: 40s }
