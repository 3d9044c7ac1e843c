# Runs the stages of .ci/run in parallel jobs. This workflow passes actionlint, but has not yet run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  workflow_call:
    inputs:
      full:
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  stages:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: lint
            stages: format lint-scripts site deny clippy doc without-platform
            full: fuzz mutants
          - name: tests
            stages: test bench
            full: test-long etcd-client crowded
          - name: services
            stages: build demo standbys leaks
            full: interpreters simulation package catalog zoo known-bugs services
          - name: containers
            stages: build kind-image kind-up kind-workload container compose kind-pods kind-down leaks
            full: kind-autoscalers kind-sockets
          - name: platform
            stages: build functions kind-image kind-up kind-platform kind-cleanup kind-down leaks
            full: interpreters handlers kind-scaling kind-fixture kind-installed
    runs-on: ubuntu-24.04
    # The stages need root on Debian 12, with FUSE, namespaces and a Docker whose containers' processes they can see.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --cgroupns=host --shm-size=1g
      volumes:
        - /var/lib/docker
        - /lib/modules:/lib/modules:ro
    timeout-minutes: ${{ inputs.full && 355 || 100 }}
    env:
      CI_CACHE: /var/cache/tally-ci
      # A full run draws new cases for the property tests.
      PROPTEST_RNG_SEED: ${{ inputs.full && github.run_id || 1 }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # A cache is found only with the compressor that saved it, and the stage `install` adds zstd before it is saved.
      - name: Install the cache's compressor
        run: apt-get update -qq && apt-get install -qq -y --no-install-recommends zstd
      - uses: actions/cache@v5
        with:
          path: ${{ env.CI_CACHE }}
          key: ${{ matrix.name }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
          restore-keys: ${{ matrix.name }}-
      - name: Prepare the container
        run: |
          git config --global --add safe.directory '*'
          # Ubuntu denies user namespaces to ordinary users, as whom some stages run.
          echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
          # The runner's own socket is mounted where the daemon of this container will listen.
          umount /var/run/docker.sock
          rm /var/run/docker.sock
      - name: Run the stages
        env:
          STAGES: ${{ matrix.stages }} ${{ inputs.full && format('--full {0}', matrix.full) || '' }}
        run: |
          echo "PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED"
          read -ra stages <<<"$STAGES"
          .ci/run install "${stages[@]}"

  # Releases include this architecture, so it must not be compiled for the first time at a tag.
  arm64:
    runs-on: ubuntu-24.04-arm
    container: rust:1.100-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build, and simulate an experiment
        run: cargo run --locked --package tally --features cluster -- sim smoke
