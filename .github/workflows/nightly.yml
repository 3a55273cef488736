name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  advisories:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100.1-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make deny

  # Together, the parts would exceed a job's six hours and its disk.
  parts:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: python3 -c 'import json, runpy; print("parts=" + json.dumps(list(runpy.run_path("scripts/test")["PARTS"])))' >>"$GITHUB_OUTPUT"

  test-all:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.parts) }}
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100.1-bookworm
      # Tests create namespaces and mounts, and need an init process that reaps orphans.
      options: --privileged --init --shm-size 4g
      # Podman and containerd can't put an overlay on the container's own overlay.
      volumes: ["/mnt/tmp:/var/tmp"]
    env:
      PARTS: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: chmod 1777 /var/tmp
      - if: matrix.part == 'openapi'
        run: scripts/apt-install default-jre-headless maven python3-venv
      - run: make test-all
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ matrix.part }}
          path: |
            target/build.log
            target/test-logs
