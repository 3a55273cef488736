name: Set up
description: Adds what scripts/install leaves to the developer on Debian 12.
runs:
  using: composite
  steps:
    # The checkout belongs to the runner's user, but the container runs as root.
    - run: git config --system --add safe.directory "$GITHUB_WORKSPACE" && apt-get update -q && scripts/install rust build
      shell: bash
    - uses: actions/setup-node@v4
      with:
        node-version: 26
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
