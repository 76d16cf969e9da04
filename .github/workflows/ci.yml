name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        command: [.ci/run, cargo xtask ci optimised-tests large-commands]
    env:
      COMMAND: ${{ matrix.command }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # A check that can't run fails in CI. Some tests mount disks and make namespaces, which takes root, and Python,
      # Node.js, cargo-deny and mdBook come from conda-forge.
      - name: Check
        run: |
          docker run --rm --entrypoint cat mambaorg/micromamba:2 /bin/micromamba > "$RUNNER_TEMP/micromamba"
          chmod +x "$RUNNER_TEMP/micromamba"
          docker run --rm --init --privileged --shm-size 2g --volume "$PWD:/src" --workdir /src \
            --volume "$RUNNER_TEMP/micromamba:/usr/local/bin/micromamba" --env CI rust:1-bookworm \
            sh -ec "git config --global safe.directory /src
              rustup component add clippy rustfmt
              micromamba create --yes --quiet --prefix /opt/checks --channel conda-forge python=3.15 nodejs=26
              PATH=/opt/checks/bin:\$PATH $COMMAND"

  # The README's commands, with nothing but Rust and a C compiler.
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: rustup update stable --no-self-update
      - run: cargo build --locked
      - run: .ci/try-dev target/debug/torc
      - run: cargo test --locked --no-fail-fast
