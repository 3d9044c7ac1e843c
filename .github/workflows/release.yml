# Builds the archives and images for a version tag and attaches them to a draft release, and publishes the manual.
# This workflow passes actionlint, but has not yet run on GitHub.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions: {}

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # The binary needs a C library at least as new as this image's: glibc 2.36.
    container: rust:1.100-bookworm
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install a client for the runner's Docker
        # Debian 12's own is too old for current daemons.
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-root-path: /opt/tools
          environment-name: docker
          create-args: docker-cli
          init-shell: none
      - name: Install the compilers of the interpreters
        run: |
          apt-get update -qq
          apt-get install -qq -y --no-install-recommends clang-19 lld-19 llvm-19 libclang-rt-19-dev-wasm32 esbuild npm python3-pip
      - name: Build the archive and the image
        # The build records the commit, and the checkout belongs to another user than the container's.
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          PATH=$PATH:/opt/tools/envs/docker/bin deploy/package.sh --image target/package
      - name: Check the version, the checksum and the binary
        run: |
          version=${GITHUB_REF_NAME#v}
          awk -v version="$version" '/^## / { found = $2 == version; next } found' CHANGELOG.md >target/package/notes.md
          [ -s target/package/notes.md ] || { echo "CHANGELOG.md has no section for $version"; exit 1; }
          (cd target/package && sha256sum --check SHA256SUMS)
          tar -xzf target/package/tally-*-linux.tar.gz --strip-components=1 -C "$RUNNER_TEMP"
          cd "$RUNNER_TEMP"
          [ "$(bin/tally --version | cut -d' ' -f2)" = "$version" ] || { echo "Cargo.toml does not have version $version"; exit 1; }
          bin/tally sim smoke
      - uses: actions/upload-artifact@v6
        with:
          name: package-${{ matrix.runner }}
          path: target/package
          if-no-files-found: error

  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: site
          create-args: mdbook=0.5
          init-shell: none
      - run: micromamba run --name site docs/site/build.py target/site
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/site

  # Only the following jobs can write, and they run none of the repository's code.
  publish-site:
    needs: [build, site]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@v5

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
      - name: Create a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          cat package-*/SHA256SUMS >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" \
            --notes-file package-ubuntu-24.04/notes.md package-*/*.tar.gz SHA256SUMS
