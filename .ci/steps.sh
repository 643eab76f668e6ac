# shellcheck shell=bash
# Runs the chosen steps of .ci/run in lanes, and sums them up. Each step keeps its name, output,
# times and exit status in a folder, because a lane in the background cannot set this shell's variables.

tmp=$(mktemp -d)
mkdir "$tmp/steps"
declare -A lanes=() # the process group of each lane in the background
lane=first_lane
steps_in_lane=0

end_lanes() {
  local group
  for group in "${lanes[@]}"; do
    kill -- "-$group" 2>/dev/null || true
  done
}
trap 'end_lanes; rm -rf -- "$tmp"' EXIT

# choose_steps [quick | full | PATTERN...] takes the arguments of .ci/run. It refuses a pattern that matches no step,
# because a mistyped one would pass without having checked anything.
choose_steps() {
  local pattern names IFS='|'
  only=. gate_only=
  case $* in
    '' | quick) gate_only=1 ;;
    full) ;;
    *)
      names=$(sed -En 's/^ *(slow_)?step "([^"]*)".*/\2/p' .ci/run)
      for pattern in "$@"; do
        if ! grep -Eq -- "$pattern" <<<"$names"; then
          printf 'no step matches %s. The steps are:\n%s\n' "$pattern" "$names"
          exit 1
        fi
      done
      only=$*
      ;;
  esac
}

# slow_step NAME COMMAND... is a step that the gate leaves out.
slow_step() {
  if [[ -z $gate_only ]]; then
    step "$@"
  fi
}

# step NAME COMMAND... runs a command in a subshell that stops at the first error. Never call it as part of a
# condition: bash would then ignore errors inside. Only the first lane shows a step's output while it runs.
step() {
  local name=$1 dir out tee i TIMEFORMAT='%0R %0U %0S'
  shift
  [[ $name =~ $only ]] || return 0
  printf -v dir '%s/steps/%s-%02d' "$tmp" "$lane" "$((++steps_in_lane))"
  mkdir "$dir"
  echo "$name" >"$dir/name"
  if [[ $lane == first_lane ]]; then
    printf '\n=== %s\n' "$name"
    exec {out}> >(exec tee "$dir/log")
  else
    exec {out}> >(exec cat >"$dir/log")
  fi
  tee=$!
  set +e
  # The time is taken in a subshell. This shell's would include a lane that has ended meanwhile.
  (
    time {
      (
        exec {out}>&-
        set -e
        "$@"
      ) >&"$out" 2>&1
      echo "$?" >"$dir/status"
    }
  ) 2>"$dir/times"
  set -e
  exec {out}>&-
  # Let tee write the rest, but don't wait for a process that was left behind.
  for ((i = 0; i < 20; i++)); do
    kill -0 "$tee" 2>/dev/null || break
    sleep 0.1
  done
  printf -- '--- %s\n' "$(result "$dir")"
}

passed() {
  [[ -s $1/status && $(<"$1/status") == 0 ]]
}

# result FOLDER prints a step's line of the summary. Processes that a step does not wait for, such as Kafka's
# brokers, are missing from its processor time.
result() {
  local word=FAIL wall=0 user=0 system=0
  ! passed "$1" || word=ok
  [[ ! -s $1/times ]] || read -r wall user system < <(tail -n 1 "$1/times")
  printf '%-4s %5ds wall %5ds processor  %s\n' "$word" "$wall" "$((user + system))" "$(<"$1/name")"
}

has_failed() {
  local file
  file=$(grep -rlxF --include=name -- "$1" "$tmp/steps") && ! passed "${file%/*}"
}

# start_lane NICENESS FUNCTION runs the steps of a function in the background.
start_lane() {
  if [[ -n ${ONCELOG_CI_SERIAL:-} ]]; then
    "$2"
    return
  fi
  # With job control, the lane gets a process group, so that all of it can be ended, and it does not ignore SIGINT.
  set -m
  (
    set +m
    lane=$2 steps_in_lane=0
    (($1 == 0)) || renice -n "$1" -p "$BASHPID" >/dev/null
    "$2"
  ) </dev/null &
  lanes[$2]=$!
  set +m
}

# await_lane FUNCTION waits for a lane in the background, and prints what its steps have written.
await_lane() {
  local dir
  [[ -n ${lanes[$1]:-} ]] || return 0
  wait "${lanes[$1]}" || incomplete="a lane has ended before its last step"
  unset "lanes[$1]"
  for dir in "$tmp/steps/$1"-*; do
    if [[ -d $dir ]]; then
      printf '\n=== %s\n' "$(<"$dir/name")"
      cat "$dir/log"
    fi
  done
}

# finish [REASON] prints the first lines of what each failed step has written, the summary, and the command that
# repeats the failed steps. A reason says why some of the chosen steps have not run.
finish() {
  local dir dirs failed=() incomplete=${1:-${incomplete:-}}
  mapfile -t dirs < <(find "$tmp/steps" -mindepth 1 -type d | sort)
  for dir in "${dirs[@]}"; do
    if ! passed "$dir"; then
      failed+=("\"$(<"$dir/name")\"")
      printf '\n=== FAILED: %s\n' "$(<"$dir/name")"
      # Without the lines of what has passed, and those that the code under test has logged, which would crowd out
      # the failure. sed reads to the end, so that the writer gets no SIGPIPE.
      { grep -Ev '^(ok|\?)[[:space:]]|^fuzz: elapsed|^go: downloading|^[0-9/]{10} [0-9:]{8} (INFO|WARN|ERROR) ' \
        "$dir/log" || true; } | sed -n '1,100p'
    fi
  done
  printf '\n=== summary (%ds wall, %ds processor)\n' "$SECONDS" \
    "$(tail -q -n 1 "$tmp"/steps/*/times | awk '{ sum += $2 + $3 } END { print sum + 0 }')"
  for dir in "${dirs[@]}"; do
    result "$dir"
  done
  if [[ -n $incomplete ]]; then
    printf '%d of %d steps failed, and %s\n' "${#failed[@]}" "${#dirs[@]}" "$incomplete"
  elif ((${#failed[@]})); then
    printf '%d of %d steps failed. To repeat only those:\nbash .ci/run %s\n' "${#failed[@]}" "${#dirs[@]}" "${failed[*]}"
  else
    printf 'all %d steps passed\n' "${#dirs[@]}"
    exit 0
  fi
  exit 1
}
