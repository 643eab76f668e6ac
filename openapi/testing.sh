# shellcheck shell=bash disable=SC2034,SC2317 # other scripts use these functions and variables
# Functions for the tests of the OpenAPI document: lint/run, clients/run and schemathesis/run.

# Downloads. You can remove this folder at any time.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/oncelog-ci

# Temporary files. The folder is removed at exit.
tmp=$(mktemp -d)
server=
trap 'stop_server; rm -rf -- "$tmp"' EXIT

# build_server builds the program and sets $oncelog to its path. Call it in the root of the module.
# If ONCELOG_BINARY is set, it uses that program instead.
build_server() {
  oncelog=${ONCELOG_BINARY:-}
  if [[ -z $oncelog ]]; then
    oncelog=$tmp/oncelog
    go build -o "$oncelog" ./cmd/oncelog
  fi
}

# start_server [FLAG...] starts the server on a free port, with the store in $tmp/data, and sets
# $url.
start_server() {
  local i
  "$oncelog" serve --data "$tmp/data" --listen 127.0.0.1:0 --listen-file "$tmp/url" "$@" >"$tmp/server.log" 2>&1 &
  server=$!
  for ((i = 0; i < 300; i++)); do
    if [[ -s $tmp/url ]]; then
      url=$(<"$tmp/url")
      return
    fi
    kill -0 "$server" 2>/dev/null || break
    sleep 0.1
  done
  echo "the server did not start:"
  cat "$tmp/server.log"
  return 1
}

stop_server() {
  [[ -n $server ]] || return 0
  kill "$server" 2>/dev/null || true
  wait "$server" 2>/dev/null || true
  server=
}

# conda_install FOLDER PACKAGE... installs packages from conda-forge into an empty folder.
conda_install() {
  if ! command -v micromamba >/dev/null; then
    echo "cannot install ${*:2}: install micromamba"
    return 1
  fi
  rmdir "$1"
  micromamba create -q -y -p "$1" --override-channels -c conda-forge "${@:2}"
}

# cached NAME FILE COMMAND... prints the path of a folder that COMMAND FOLDER has filled. It runs
# COMMAND again only when FILE has changed.
cached() {
  local name=$1 file=$2 dir
  shift 2
  dir=$cache/$name-$(sha256sum "$file" | cut -c 1-16)
  mkdir -p "$cache"
  (
    set -e # $(cached …) does not inherit it
    # Two lanes of .ci/run can need the same folder, and one would delete what the other is installing.
    ! command -v flock >/dev/null || flock 9
    if [[ ! -e $dir/.complete ]]; then
      rm -rf -- "$dir"
      mkdir -p "$dir"
      "$@" "$dir" >&2 9>&-
      touch "$dir/.complete"
    fi
  ) 9>"$dir.lock"
  [[ -e $dir/.complete ]] || return 1
  printf '%s\n' "$dir"
}

# cache_python_bytecode lets Python keep compiled modules, but outside the checkout. Tests that start hundreds of
# processes would otherwise compile the client in each.
cache_python_bytecode() {
  unset PYTHONDONTWRITEBYTECODE
  export PYTHONPYCACHEPREFIX=$tmp/pycache
}

# python_packages REQUIREMENTS prints the path of a virtual environment with these packages.
python_packages() {
  cached python "$1" install_python "$1"
}

install_python() {
  python3 -m venv "$2"
  "$2/bin/pip" install -q --disable-pip-version-check --no-deps -r "$1"
}

# npm_packages FOLDER prints the path of a folder with node_modules, as in FOLDER's lock file.
npm_packages() {
  cached npm "$1/package-lock.json" install_npm "$1"
}

install_npm() {
  cp "$1/package.json" "$1/package-lock.json" "$2/"
  npm ci --prefix "$2" --ignore-scripts --no-audit --no-fund --loglevel=error
}
