# Builds, tests and attests the files of a release for a tag, and attaches them to a draft. See docs/develop/building.md#releasing.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  dist:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # The image takes its C library from this Debian. The trials make namespaces and mounts.
    container:
      image: rust:1.100-bookworm
      options: --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # The checkout belongs to another user. If git refused it, the version would lack the commit.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Compare the tag with the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: make dist
      - run: make check-dist
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.runner }}
          path: target/dist
          compression-level: 0
          if-no-files-found: error

  draft:
    needs: dist
    runs-on: ubuntu-24.04
    # Only this job can sign. It runs no code of the repository or of its dependencies.
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: built
      - name: Put both architectures under one list of checksums
        run: |
          mkdir release
          for files in built/*; do
            (cd "$files" && sha256sum --check SHA256SUMS)
            cp "$files"/quorate* release
          done
          cd release
          sha256sum quorate* >SHA256SUMS
      - id: attest
        uses: actions/attest-build-provenance@v4
        with:
          subject-path: release/*
      - name: Run the check that the manual gives to users
        run: |
          for file in release/*; do
            gh attestation verify "$file" --repo "$GITHUB_REPOSITORY" --bundle "$BUNDLE" \
              --signer-workflow "$GITHUB_REPOSITORY/.github/workflows/release.yml" --source-ref "$GITHUB_REF"
          done
          cp "$BUNDLE" release/provenance.sigstore.json
        env:
          BUNDLE: ${{ steps.attest.outputs.bundle-path }}
          GH_TOKEN: ${{ github.token }}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "quorate ${GITHUB_REF_NAME#v}" release/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
