# Runs .ci/run and .ci/interface, which must pass before a change lands.
name: pull request
on:
  pull_request:
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: pull-request-${{ github.ref }}
  cancel-in-progress: true
env:
  # A newer Rust has new lints, and .ci/run denies warnings. Both workflows name the same one.
  RUSTUP_TOOLCHAIN: 1.95.0
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      # As the runner's user, whose sudo needs no password.
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with: { name: test-logs, path: target/test-logs, retention-days: 7, if-no-files-found: ignore }
  interface:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with: { fetch-depth: 0 }
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: ./lab/install
      - run: .ci/interface
