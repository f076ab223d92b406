# Runs .ci/run, as it must pass before a change lands.
name: pull request
on:
  pull_request:
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: pull-request-${{ github.ref }}
  cancel-in-progress: true
jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      # As the runner's user, whose sudo needs no password.
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with: { name: test-logs, path: target/test-logs, retention-days: 7, if-no-files-found: ignore }
