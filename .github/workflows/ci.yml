name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
  - cron: "17 3 * * 1"
  workflow_call:
  workflow_dispatch:

permissions:
  contents: read

env:
  PYTHON: python

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: "3.11"
    - run: make lint docs

  # Follows the README as a new user would, with the oldest Python that we support: Debian 12's own 3.11.2.
  debian:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: debian:12 # zizmor: ignore[unpinned-images] Users have the release's latest updates too.
      options: --init # Without an init process, the programs that the tests kill would remain as zombies.
    steps:
    - name: Install what the README asks for
      run: apt-get update && apt-get install --yes python3 python3-venv git make
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - name: Give a clone to an ordinary user
      run: |
        useradd --create-home user
        cp -R . ~user/clone
        chown -R user: ~user/clone
    - name: Run the README's commands
      run: su --login user --command 'cd clone && make demo && make test'

  unit:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python: ["3.13", "3.15"] # The images have 3.13.
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: ${{ matrix.python }}
    - run: make .venv/.demo .venv/.ready
    - run: .ci/with-personal-settings make demo test
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      if: ${{ !cancelled() }}
      with:
        name: reports-unit-${{ matrix.python }}
        path: build/test*.xml

  integration:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.targets == 'test-long' && 300 || 75 }}
    strategy:
      fail-fast: false
      matrix:
        # The long versions can take hours, so they run weekly and on request, and a release does not wait for them.
        # test-render validates what the unit tests render.
        targets: >-
          ${{ fromJSON((github.event_name == 'schedule' || github.event_name == 'workflow_dispatch')
          && '["test-long"]' || '["test-apply test-sandboxes", "test test-render"]') }}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        fetch-depth: 0 # A long test runs the previous release from its tag.
        persist-credentials: false
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: "3.13" # as in the images
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: "1.26"
        cache-dependency-path: tests/oracles/*/go.sum
    # The tests of images, of Argo CD and of a full disk need user namespaces, which Ubuntu denies by default.
    - run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
    - run: .ci/install
    - run: make upstream-crds
    # Only the gVisor tests get root. The few others that need it are skipped here.
    - run: xargs make <<<"$TARGETS"
      env:
        TARGETS: ${{ matrix.targets }}
        AS_ROOT: sudo --preserve-env
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      if: ${{ !cancelled() }}
      with:
        name: reports-integration-${{ strategy.job-index }}
        path: build/test*.xml
