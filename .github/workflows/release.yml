name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  wheel:
    needs: test
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: "3.11"
    - run: pip install --require-hashes --requirement images/render/requirements.lock
    - name: Check that the tag matches the package version
      run: test "v$(hatchling version)" = "$GITHUB_REF_NAME"
    - run: hatchling build
    - run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --generate-notes
      env:
        GH_TOKEN: ${{ github.token }}

  images:
    needs: wheel
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      packages: write
    strategy:
      matrix:
        include:
        - {name: kagent-render, file: images/render/Containerfile}
        - {name: kagent-apply, file: images/apply/Containerfile}
        - {name: kagent-runtime, file: images/runtime/Containerfile}
        - {name: kagent-runtime-claude, file: images/runtime/Containerfile, options: --target claude}
        - {name: kagent-runtime-codex, file: images/runtime/Containerfile, options: --target codex}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - name: Build and push
      env:
        TOKEN: ${{ github.token }}
      run: |
        image="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/${{ matrix.name }}:$GITHUB_REF_NAME"
        docker build --file ${{ matrix.file }} ${{ matrix.options }} --tag "$image" \
          --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
          --label "org.opencontainers.image.revision=$GITHUB_SHA" \
          --label "org.opencontainers.image.version=${GITHUB_REF_NAME#v}" .
        docker run --rm "$image" --version
        docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        docker push "$image"
