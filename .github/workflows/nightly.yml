# Nightly end-to-end runs on containers of the runner's LXD.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  run:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: bank-partition
            arguments: --workload bank --nemesis partition
          - name: register-kill
            arguments: --workload register --nemesis kill:minority
          - name: append-partition-pause
            arguments: --workload append --nemesis partition,pause
          - name: membership-partition
            arguments: --nemesis partition
          - name: lxd-join-kill
            arguments: --system lxd --nemesis kill:subject@join+0ms..1200ms
    steps:
      - uses: actions/checkout@v4
      - name: LXD
        run: |
          sudo snap install lxd --channel=5.21/stable || sudo snap refresh lxd --channel=5.21/stable
          sudo lxd waitready --timeout=120
          sudo lxd init --auto --storage-backend=dir
          # Docker's FORWARD policy drops traffic between nodes.
          sudo iptables -P FORWARD ACCEPT
      - name: build
        run: |
          ./lab/install
          cargo build --release --locked -p harness
      - name: doctor
        run: target/release/harness doctor --lab lab/nightly.yaml
      - name: run
        run: target/release/harness run --lab lab/nightly.yaml --time-limit 5m ${{ matrix.arguments }}
      - name: summary
        if: always()
        run: |
          mkdir -p artifact
          if [ -e results/runs/latest ]; then
            cp -RL results/runs/latest/. artifact
            cat artifact/summary.md >>"$GITHUB_STEP_SUMMARY" || echo 'The run was interrupted: it has no summary.' >>"$GITHUB_STEP_SUMMARY"
          fi
      - name: report
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.name }}
          path: artifact
          if-no-files-found: warn
      - name: down
        if: always()
        run: target/release/harness lab down
