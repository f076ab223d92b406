# Publishes the Debian package, the binary and their checksums for a tag. Started by hand on a branch, it only uploads them.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-24.04
    # The runner's own C library is too new for Debian 12 and Ubuntu 22.04.
    container: rust:1.95.0-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with: { persist-credentials: false }
      - run: git config --global --add safe.directory "$PWD"
      - run: .github/release/build release
      - uses: actions/upload-artifact@v4
        with: { name: release, path: release, overwrite: true }
  try:
    needs: build
    runs-on: ubuntu-24.04
    strategy:
      matrix:
        image: ["debian:12", "debian:13", "ubuntu:22.04", "ubuntu:24.04"]
    container: ${{ matrix.image }}
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v4
        with: { name: release }
      - run: apt-get update && apt-get install --yes --no-install-recommends ./harness_*.deb
        env: { DEBIAN_FRONTEND: noninteractive }
      - run: harness run --system sim --workload set --time-limit 1
  publish:
    needs: try
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with: { name: release, path: release }
      - run: gh release create --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes -- "$GITHUB_REF_NAME" release/*
        env:
          GH_TOKEN: ${{ github.token }}
