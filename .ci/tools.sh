# shellcheck shell=bash disable=SC2034 # other scripts use these variables
# The Go tools of .ci/run and .ci/trial-release. They are pinned in .ci/tools.mod and .ci/release.mod, and
# built once into a cache folder.

# Releases are built with this Go, which should be the latest patch release. Older ones have vulnerabilities
# that an HTTP server reaches.
release_go=go1.27.5

cache=${XDG_CACHE_HOME:-$HOME/.cache}/oncelog-ci

# tool_path NAME MODFILE prints where a program of that file is kept once it has been built.
tool_path() {
  local key
  key=$({
    go version
    cat "$2"
  } | sha256sum | cut -c 1-16)
  printf '%s\n' "$cache/bin-$key/$1"
}

# tool PACKAGE [NAME] [MODFILE] prints the path of a program of .ci/tools.mod, or of
# another file like it, built when needed.
tool() {
  local package=$1 name=${2:-${1##*/}} modfile=${3:-.ci/tools.mod} path
  path=$(tool_path "$name" "$modfile")
  if [[ ! -x $path ]]; then
    printf 'building %s\n' "$package" >&2
    mkdir -p "${path%/*}"
    go build -modfile="$modfile" -ldflags '-s -w' -o "$path" "$package" >&2
  fi
  printf '%s\n' "$path"
}
