name: tools
description: Installs what .ci/setup expects on a machine, in a container of the Rust image.

runs:
  using: composite
  steps:
    # The checkout belongs to another user, so git would refuse to read it.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
    - run: rustup component add clippy rustfmt
      shell: bash
    - uses: mamba-org/setup-micromamba@v3
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # Debian 12 has Node.js 18, which is too old for the client and the dashboard's build tools.
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - run: .ci/setup nextest
      shell: bash
