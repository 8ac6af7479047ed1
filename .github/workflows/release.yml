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
      id-token: write
      attestations: write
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
    - name: Attest provenance
      uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with:
        subject-path: dist/*
    - run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --generate-notes
      env:
        GH_TOKEN: ${{ github.token }}

  images:
    needs: wheel
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
      artifact-metadata: write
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
    - name: Resolve the base image
      id: base
      run: |
        name=$(sed -n 's/^ARG PYTHON_IMAGE=//p' ${{ matrix.file }})
        digest=$(docker buildx imagetools inspect "$name" --format '{{json .Manifest}}' | jq --exit-status --raw-output .digest)
        printf 'name=%s\ndigest=%s\n' "$name" "$digest" >> "$GITHUB_OUTPUT"
    - name: Build and push
      id: image
      env:
        TOKEN: ${{ github.token }}
        BASE: ${{ steps.base.outputs.name }}
        BASE_DIGEST: ${{ steps.base.outputs.digest }}
      run: |
        name="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/${{ matrix.name }}"
        image="$name:$GITHUB_REF_NAME"
        docker build --file ${{ matrix.file }} ${{ matrix.options }} --tag "$image" \
          --build-arg "PYTHON_IMAGE=$BASE@$BASE_DIGEST" \
          --label "org.opencontainers.image.base.name=$BASE" \
          --label "org.opencontainers.image.base.digest=$BASE_DIGEST" \
          --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
          --label "org.opencontainers.image.revision=$GITHUB_SHA" \
          --label "org.opencontainers.image.version=${GITHUB_REF_NAME#v}" .
        docker run --rm "$image" --version
        docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        docker push "$image"
        digest=$(docker buildx imagetools inspect "$image" --format '{{json .Manifest}}' | jq --exit-status --raw-output .digest)
        printf 'name=%s\ndigest=%s\n' "$name" "$digest" >> "$GITHUB_OUTPUT"
        printf 'image: %s\nbase: %s\n' "$image@$digest" "$BASE@$BASE_DIGEST" > ${{ matrix.name }}.digests.yaml
    - uses: anchore/sbom-action@e22c389904149dbc22b58101806040fa8d37a610 # v0.24.0
      with:
        image: ${{ steps.image.outputs.name }}@${{ steps.image.outputs.digest }}
        output-file: ${{ matrix.name }}.spdx.json
        upload-artifact: false
        upload-release-assets: false
    - name: Attest provenance
      uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with:
        subject-name: ${{ steps.image.outputs.name }}
        subject-digest: ${{ steps.image.outputs.digest }}
        push-to-registry: true
    - name: Attest the SBOM
      uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
      with:
        subject-name: ${{ steps.image.outputs.name }}
        subject-digest: ${{ steps.image.outputs.digest }}
        sbom-path: ${{ matrix.name }}.spdx.json
        push-to-registry: true
    - run: gh release upload "$GITHUB_REF_NAME" ${{ matrix.name }}.digests.yaml ${{ matrix.name }}.spdx.json --clobber
      env:
        GH_TOKEN: ${{ github.token }}

  publish:
    needs: images
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
    - run: gh release edit "$GITHUB_REF_NAME" --draft=false --repo "$GITHUB_REPOSITORY"
      env:
        GH_TOKEN: ${{ github.token }}
