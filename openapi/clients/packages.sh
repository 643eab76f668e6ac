# shellcheck shell=bash disable=SC2154 # openapi/testing.sh sets $tmp
# Builds the packages of the Python and TypeScript clients, outside the checkout. Source it in the
# root of the module, after openapi/testing.sh.

clients=$PWD/openapi/clients
export ONCELOG_CHECKOUT=$PWD # the tests run in copies, and read the changelog and the cases of the window here

# pack_python FOLDER writes the wheel.
pack_python() {
  local venv
  venv=$(python_packages "$clients/python/tests/requirements.txt")
  "$venv/bin/pip" wheel -q --disable-pip-version-check --no-deps --no-build-isolation -w "$1" "$clients/python"
}

# build_typescript DOCUMENT compiles a copy of the client with the types of an OpenAPI document, and
# enters it.
build_typescript() {
  local dir=$tmp/typescript
  cp -R "$clients/typescript" "$dir"
  rm -rf -- "$dir/node_modules" "$dir/dist" "$dir/out"
  ln -s "$(npm_packages "$clients/typescript")/node_modules" "$dir/node_modules"
  cd "$dir" || return
  node types.js "$1"
  node compile.js
}

# pack_typescript FOLDER writes the package of that copy.
pack_typescript() {
  mkdir -p "$1"
  npm pack --loglevel=error --pack-destination "$1"
}
