# For a product's own repository: explores its checkout, and fails for what the change introduced.
# The steps are the scripts in .github/change; harness/manual/branch.md describes them. Inputs reach them as variables only.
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
      overtime: { type: string, default: "", description: "How much longer a failure may take to decide; by default half of the budget" }
      fail-on-undecided: { type: boolean, default: false, description: "Fail, and not only warn, if the search ends without an answer" }
      suite: { type: string, default: "", description: "The Debian suite of the nodes" }
      artifact: { type: string, default: harness-report, description: "The name of the upload; each job of a matrix needs its own" }
      with-node-files: { type: boolean, default: false, description: "Also upload data folders and cores, which hold keys" }
      timeout-minutes: { type: number, default: 0, description: "When the job is cancelled; by default 95 with the default budget and overtime, and otherwise 360" }
      cache: { type: boolean, default: true, description: "Keep images and compiled files for later jobs" }
    secrets:
      harness-token: { required: false, description: "A token that can read the harness's repository, if that is private" }
permissions:
  contents: read
jobs:
  explore:
    runs-on: ubuntu-24.04
    # An expression cannot add to the budget, so any other budget or overtime gets GitHub's own limit.
    timeout-minutes: ${{ inputs.timeout-minutes || (inputs.budget == '10m' && inputs.overtime == '' && 95 || 360) }}
    env:
      CHANGE_CHECKOUT: product
      CHANGE_SYSTEM: ${{ inputs.system }}
      CHANGE_SOURCE: ${{ inputs.source }}
      CHANGE_BASE: ${{ inputs.base || github.base_ref }}
      CHANGE_BUDGET: ${{ inputs.budget }}
      CHANGE_OVERTIME: ${{ inputs.overtime }}
      CHANGE_FAIL_ON_UNDECIDED: ${{ inputs.fail-on-undecided }}
      CHANGE_SUITE: ${{ inputs.suite }}
      CHANGE_WITH_NODE_FILES: ${{ inputs.with-node-files }}
    steps:
      - uses: actions/checkout@v4
        with: { path: product, fetch-depth: 0, submodules: recursive, persist-credentials: false }
      - uses: actions/checkout@v4
        with:
          repository: ${{ inputs.harness }}
          ref: ${{ inputs.release }}
          token: ${{ secrets.harness-token || github.token }}
          path: harness
          sparse-checkout: .github
          persist-credentials: false
      - run: gh release download --dir release --pattern '*.deb' --pattern SHA256SUMS -- "$RELEASE"
        env:
          GH_TOKEN: ${{ secrets.harness-token || github.token }}
          GH_REPO: ${{ inputs.harness }}
          RELEASE: ${{ inputs.release }}
      - run: harness/.github/change/install release
      # The scripts are those of the release, and an older one has no cache.
      - id: key
        if: inputs.cache && hashFiles('harness/.github/change/cache') != ''
        run: harness/.github/change/cache key >>"$GITHUB_OUTPUT"
      - id: restored
        if: steps.key.outcome == 'success'
        uses: actions/cache/restore@v4
        with:
          path: images.tar
          key: ${{ steps.key.outputs.prefix }}${{ github.event.pull_request.base.sha || github.sha }}
          restore-keys: ${{ steps.key.outputs.prefix }}
      - if: steps.restored.outputs.cache-matched-key != ''
        run: harness/.github/change/cache restore images.tar
      - run: harness/.github/change/explore out
      - if: always()
        run: harness/.github/change/pack out
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ inputs.artifact }}
          path: out/upload
          # A finding's system may have such files.
          include-hidden-files: true
          retention-days: 14
          overwrite: true
      - id: saved
        if: ${{ !cancelled() && steps.key.outcome == 'success' && steps.restored.outputs.cache-hit != 'true' }}
        continue-on-error: true
        run: harness/.github/change/cache save images.tar
      - if: ${{ !cancelled() && steps.saved.outcome == 'success' }}
        uses: actions/cache/save@v4
        with:
          path: images.tar
          key: ${{ steps.restored.outputs.cache-primary-key }}
