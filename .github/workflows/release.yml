name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml # zizmor: ignore[self-repository] act and actionlint need this syntax

  wheel:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 15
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
    - name: Check that the package's link has no placeholder
      run: if grep --word-regexp OWNER pyproject.toml; then exit 1; fi
    - run: hatchling build
    - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
      with:
        name: dist
        path: dist
        if-no-files-found: error

  github-release:
    needs: wheel
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
    - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
      with:
        name: dist
        path: dist
    - name: Attest provenance
      if: ${{ !github.event.repository.private }} # A private repository needs GitHub Enterprise Cloud for this.
      uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with:
        subject-path: dist/*
    - run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --generate-notes --repo "$GITHUB_REPOSITORY"
      env:
        GH_TOKEN: ${{ github.token }}

  pypi:
    if: vars.PUBLISH_TO_PYPI == 'true' # CONTRIBUTING.md explains how to enable trusted publishing.
    needs: wheel
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: pypi
    permissions:
      id-token: write
    steps:
    - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
      with:
        name: dist
        path: dist
    - uses: pypa/gh-action-pypi-publish@cef221092ed1bacb1cc03d23a2d87d1d172e277b # v1.14.0

  images:
    needs: wheel
    runs-on: ubuntu-24.04
    timeout-minutes: 90 # arm64 is emulated
    permissions:
      contents: read
      packages: write
      id-token: write
      attestations: write
    strategy:
      fail-fast: false
      matrix:
        # Claude Code has commercial terms, so users build its image themselves.
        include:
        - {name: kagent-render, file: images/render/Containerfile}
        - {name: kagent-apply, file: images/apply/Containerfile}
        - {name: kagent-runtime, file: images/runtime/Containerfile, target: python}
        - {name: kagent-runtime-codex, file: images/runtime/Containerfile, target: codex}
    steps:
    - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      with:
        persist-credentials: false
    - uses: docker/setup-qemu-action@96fe6ef7f33517b61c61be40b68a1882f3264fb8 # v4.2.0
      with:
        platforms: arm64
        cache-image: false
    - run: docker buildx create --driver docker-container --use
    - name: Build, start and push
      id: image
      shell: bash
      env:
        TOKEN: ${{ github.token }}
        NAME: ${{ matrix.name }}
        FILE: ${{ matrix.file }}
        TARGET: ${{ matrix.target }}
      run: |
        resolve_digest() {
          docker buildx imagetools inspect "$1" --format '{{json .Manifest}}' | jq --exit-status --raw-output .digest
        }
        base=$(sed -n 's/^ARG PYTHON_IMAGE=//p' "$FILE")
        if [[ $FILE == images/runtime/* && $base != *-bookworm ]]; then
          echo "::error file=$FILE::The runtime needs Debian 12 to survive a restore on Arm"
          exit 1
        fi
        base_digest=$(resolve_digest "$base")
        build() {
          docker buildx build --file "$FILE" --target "$TARGET" --build-arg "PYTHON_IMAGE=$base@$base_digest" \
            --label "org.opencontainers.image.base.name=$base" \
            --label "org.opencontainers.image.base.digest=$base_digest" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --label "org.opencontainers.image.revision=$GITHUB_SHA" \
            --label "org.opencontainers.image.version=${GITHUB_REF_NAME#v}" "$@" .
        }
        for platform in linux/amd64 linux/arm64; do
          build --platform "$platform" --tag candidate --load
          docker run --rm --platform "$platform" candidate --version
        done
        name="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/$NAME"
        docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        build --platform linux/amd64,linux/arm64 --tag "$name:$GITHUB_REF_NAME" --sbom=true --push
        digest=$(resolve_digest "$name:$GITHUB_REF_NAME")
        printf 'name=%s\ndigest=%s\n' "$name" "$digest" >> "$GITHUB_OUTPUT"
        echo "$name:$GITHUB_REF_NAME@$digest" >> "$GITHUB_STEP_SUMMARY"
    - name: Attest provenance
      if: ${{ !github.event.repository.private }} # A private repository needs GitHub Enterprise Cloud for this.
      uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with:
        subject-name: ${{ steps.image.outputs.name }}
        subject-digest: ${{ steps.image.outputs.digest }}
        push-to-registry: true
        create-storage-record: false
