# For a product's own repository: explores its checkout, and fails for what the change introduced.
# The steps are the scripts in .github/change; harness/ci.md describes them. Inputs reach them as variables only.
name: test a change
on:
  workflow_call:
    inputs:
      harness: { type: string, required: true, description: "The harness's repository, as OWNER/NAME" }
      release: { type: string, required: true, description: "The tag of the harness's release" }
      system: { type: string, required: true, description: "A built-in system, or the path of a system's file" }
      source: { type: string, default: ".", description: "The folder of the checkout to build" }
      base: { type: string, default: "", description: "The commit to compare with; by default the target of the pull request" }
      budget: { type: string, default: 10m, description: "How long to search" }
      suite: { type: string, default: "", description: "The Debian suite of the nodes" }
      artifact: { type: string, default: harness-report, description: "The name of the upload; each job of a matrix needs its own" }
      with-node-files: { type: boolean, default: false, description: "Also upload data folders and cores, which hold keys" }
permissions:
  contents: read
jobs:
  explore:
    runs-on: ubuntu-24.04
    env:
      CHANGE_CHECKOUT: product
      CHANGE_SYSTEM: ${{ inputs.system }}
      CHANGE_SOURCE: ${{ inputs.source }}
      CHANGE_BASE: ${{ inputs.base || github.base_ref }}
      CHANGE_BUDGET: ${{ inputs.budget }}
      CHANGE_SUITE: ${{ inputs.suite }}
      CHANGE_WITH_NODE_FILES: ${{ inputs.with-node-files }}
    steps:
      - uses: actions/checkout@v4
        with: { path: product, fetch-depth: 0, submodules: recursive, persist-credentials: false }
      - uses: actions/checkout@v4
        with:
          repository: ${{ inputs.harness }}
          ref: ${{ inputs.release }}
          path: harness
          sparse-checkout: .github
          persist-credentials: false
      - run: gh release download --dir release --pattern '*.deb' --pattern SHA256SUMS -- "$RELEASE"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ inputs.harness }}
          RELEASE: ${{ inputs.release }}
      - run: harness/.github/change/install release
      - run: harness/.github/change/explore out
      - if: always()
        run: harness/.github/change/pack out
      - if: always()
        uses: actions/upload-artifact@v4
        with: { name: "${{ inputs.artifact }}", path: out/upload, retention-days: 14, overwrite: true }
