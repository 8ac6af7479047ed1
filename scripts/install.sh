#!/bin/sh
# Install the packages of a lock, and this project, into the virtual environment VENV.
# The Makefile runs this in the repository's root.
# Usage: install.sh VENV LOCK [PYTHON]
set -eu
venv=$1 lock=$2 chosen=${3:-}

fail() {
  printf 'error: %s\nhint: %s\n' "$1" "$2" >&2
  exit 2
}

# Usage: is_supported PYTHON. A program can be on PATH and still not run, as pyenv's shims do.
is_supported() {
  "$1" -c 'import sys; sys.exit(sys.version_info < (3, 11))' >/dev/null 2>&1
}

# Usage: find_python CANDIDATE... Prints the path of the first one that can create a virtual environment.
find_python() {
  incomplete=""
  for candidate; do
    is_supported "$candidate" || continue
    # If the user has activated .venv, the candidate is a link inside the directory that we are about to replace.
    if "$candidate" -c 'import ensurepip, os, sys, venv; print(os.path.realpath(sys.executable))' 2>/dev/null; then
      return
    fi
    incomplete=${incomplete:-$candidate}
  done
  if [ -n "$incomplete" ]; then
    fail "$incomplete cannot create a virtual environment, because it lacks venv or ensurepip" \
      "install them; on Debian and Ubuntu, the package is python3-venv"
  fi
  fail "${chosen:-the Python on PATH} is missing or older than 3.11" \
    "install Python 3.11 or newer; if it is not on PATH, add PYTHON=/path/to/python to the make command"
}

git --version >/dev/null 2>&1 || fail "Git is not installed" "install Git 2.38 or newer"
if [ -n "$chosen" ]; then
  python=$(find_python "$chosen")
else
  # macOS's own python3 is too old, so versioned names come first.
  python=$(find_python python3.11 python3.12 python3.13 python3.14 python3.15 python3)
fi

echo "Installing dependencies into $venv"
# An installation that did not finish may have left half a package, and `venv` never replaces an interpreter.
if [ -e "$venv/.installing" ] || ! is_supported "$venv/bin/python"; then
  rm -rf "$venv"
fi
mkdir -p "$venv"
touch "$venv/.installing"
[ -e "$venv/bin/pip" ] || "$python" -m venv "$venv"

sed -n '/^uv==/,/[^\]$/p' requirements.lock >"$venv/uv.lock"
"$venv/bin/python" -m pip install --quiet --no-user --disable-pip-version-check --require-hashes --requirement "$venv/uv.lock"
"$venv/bin/uv" pip install --quiet --python "$venv" --no-deps --require-hashes --requirement "$lock"
"$venv/bin/uv" pip install --quiet --python "$venv" --no-deps --no-build-isolation --editable .
rm "$venv/.installing"
