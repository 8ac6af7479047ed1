#!/usr/bin/env bash
# Usage, by run.sh: images.sh docker|buildah PREFIX. Builds our four images and one of PostgreSQL.
# buildah uses substitutes in place of a registry, and exports to $WORK/images. PODS_CACHE=DIR keeps its layers.
set -euo pipefail
builder=$1 prefix=$2 cache=${PODS_CACHE:-$WORK}
options=()

buildah() {
  command buildah --root "$cache/storage" --runroot /var/lib/run --storage-driver overlay "$@"
}

# Usage: build NAME CONTAINERFILE [OPTION...] CONTEXT
build() {
  local image=$prefix/kagent-$1:trial log=$WORK/$1.log
  "$builder" build "${options[@]}" --tag "$image" --file "${@:2}" >"$log" 2>&1 || { cat "$log"; return 1; }
  if [ "$builder" = buildah ] && [ "$1" != tools ]; then
    buildah push --quiet "$image" "docker-archive:$WORK/images/$1.tar:$image"
  fi
  echo "Built $image after $SECONDS s"
}

if [ "$builder" = buildah ]; then
  [ $$ = 1 ] || { echo "error: run make test-pods instead" >&2; exit 1; }
  # buildah would write to /var/lib and /etc/cni, whatever its --root is.
  mount -t tmpfs tmpfs /var/lib
  export TMPDIR=$WORK CONTAINERS_CONF=$WORK/containers.conf
  printf '[network]\nnetwork_config_dir = "/var/lib/cni"\n' >"$CONTAINERS_CONF"
  mkdir -p "$cache/base" "$WORK/images"
  if [ ! -f "$cache/base/root.tar" ]; then
    mmdebstrap --quiet --variant=apt --dpkgopt=force-unsafe-io \
      --include=ca-certificates,passwd,python3-pip,python3-venv,python-is-python3 trixie "$WORK/root.tar"
    mv "$WORK/root.tar" "$cache/base"
  fi
  cp -p "$(command -v helm)" "$(command -v kustomize)" /etc/ssl/certs/ca-certificates.crt "$cache/base"
  options=(${PODS_CACHE:+--layers} --isolation chroot --pull-never)
  build base tests/pods/substitutes.Containerfile --target base "$cache/base"
  options+=("--build-arg=PYTHON_IMAGE=$prefix/kagent-base:trial")
  build tools tests/pods/substitutes.Containerfile --target tools "$cache/base"
  options+=(--build-arg={HELM,KUSTOMIZE}"_IMAGE=$prefix/kagent-tools:trial")
fi

builds=()
for program in apply render runtime; do
  build "$program" "images/$program/Containerfile" . &
  builds+=($!)
done
build apply-local images/apply/Containerfile --target local . &
builds+=($!)
build postgresql tests/pods/postgresql.Containerfile tests/pods
for pid in "${builds[@]}"; do wait "$pid"; done
[ "$builder" = docker ] || buildah images --filter dangling=false
