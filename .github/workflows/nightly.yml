name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        section: [slow, crash, failover, membership, disk, corruption, abuse, namespaces, backup, upgrade, build, aspire, guides, windows, libraries, browser, redis, lua, suite, analysis, docs, monitoring, kubernetes, fuzz, simulation]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The upgrade test builds the last release from the history.
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 11.0.x
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
      - name: Run the section as root
        run: sudo --preserve-env env "PATH=$PATH" bash .ci/nightly ${{ matrix.section }}
