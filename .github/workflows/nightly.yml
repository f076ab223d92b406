# Runs workloads/campaigns/nightly.yaml on LXD containers, in shards. It fails for new signatures, not known ones,
# and if most runs are unknown.
# The steps are the scripts in .github/nightly; harness/manual/known-defects.md describes them.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
# Each night reads the signatures that the one before has saved.
concurrency: nightly
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    env:
      # As in pull-request.yml.
      RUSTUP_TOOLCHAIN: 1.95.0
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: ./lab/install
      - run: cargo build --release --locked
      - uses: actions/upload-artifact@v4
        with: { name: binary, path: target/release/harness, overwrite: true }
  shard:
    needs: build
    runs-on: ubuntu-24.04
    # The campaign's budget, and time to install and to upload.
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: binary, path: target/release }
      - run: ./.github/nightly/install
      - run: ./.github/nightly/doctor
      - run: ./.github/nightly/shard ${{ matrix.shard }}/${{ strategy.job-total }}
      - if: always()
        run: ./.github/nightly/down
      - if: always()
        run: ./.github/nightly/pack ${{ matrix.shard }}
      - if: always()
        uses: actions/upload-artifact@v4
        with: { name: "shard-${{ matrix.shard }}", path: results/nightly/shards, retention-days: 3, overwrite: true }
  explore:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        system: [dqlite@app, incus, microcluster@v3.1.0]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: binary, path: target/release }
      - run: ./.github/nightly/install
      - uses: actions/cache/restore@v4
        with:
          path: results/nightly/carried
          key: kept-${{ matrix.system }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: kept-${{ matrix.system }}-
      - run: ./.github/nightly/explore ${{ matrix.system }} --suite forky
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: results/nightly/carried
          key: kept-${{ matrix.system }}-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v4
        with: { name: "explored-${{ matrix.system }}", path: results/nightly/explored.tar.gz, retention-days: 14, overwrite: true }
  merge:
    needs: shard
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    # It makes the reports of all runs again.
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: binary, path: target/release }
      - uses: actions/download-artifact@v4
        with: { pattern: shard-*, merge-multiple: true, path: results/nightly/shards }
      - uses: actions/cache/restore@v4
        with:
          path: results/nightly/history.json
          key: signatures-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: signatures-
      - run: ./.github/nightly/merge
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: results/nightly/history.json
          key: signatures-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v4
        with: { name: page, path: results/nightly/page/report.html, overwrite: true }
      - if: always()
        uses: actions/upload-artifact@v4
        with: { name: results, path: results/nightly/results.tar.gz, retention-days: 14, overwrite: true }
