# Shared by .ci/run and .ci/nightly: bookkeeping of checks, commands with time limits, and the final summary.
# shellcheck shell=bash
set -u -o pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1

# A build server that outlived the script would keep its output pipe open. Only the compiler server is allowed, because
# it saves a third of the build time; `finish` shuts it down.
export MSBUILDDISABLENODEREUSE=1 DOTNET_CLI_USE_MSBUILD_SERVER=0 UseSharedCompilation=true
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1 NO_COLOR=1

work=$(mktemp -d "${TMPDIR:-/tmp}/kvstore-ci.XXXXXX") || exit 1
passed=0
failed=0
declare -A background_pids
cleanup= # A function that `finish` calls, for what is not a background job.

heading() {
  echo
  echo "== $1 (at $SECONDS s)"
}

# check EXIT_CODE DESCRIPTION [DETAILS]: counts one check, and prints the details if it failed.
check() {
  if [[ $1 == 0 ]]; then
    passed=$((passed + 1))
    echo "  ok    $2"
  else
    failed=$((failed + 1))
    local details=${3:-}
    printf '%s\n' "  FAIL  $2" "${details:0:4000}" | tee -a "$work/failures"
  fi
}

log_tail() { tail -n 15 "$work/$1.log" 2>/dev/null; }

# start_job NAME SECONDS COMMAND...: runs a command in the background with a time limit, and logs to NAME.log.
start_job() {
  timeout --kill-after=20 "${@:2}" </dev/null >"$work/$1.log" 2>&1 &
  background_pids[$1]=$!
}

# check_job NAME DESCRIPTION: waits for a background job, and counts it as a check. Returns the job's exit code.
check_job() {
  wait "${background_pids[$1]}"
  local code=$?
  unset "background_pids[$1]"
  check $code "$2" "$(log_tail "$1")"
  return $code
}

# step DESCRIPTION SECONDS COMMAND...: runs a command with a time limit, and counts it as a check.
step() {
  start_job step "${@:2}"
  check_job step "$1"
}

# eventually SECONDS COMMAND...: repeats a command until it succeeds. Fails when the time is up.
eventually() {
  local deadline=$((SECONDS + $1))
  until "${@:2}"; do
    ((SECONDS < deadline)) || return 1
    sleep 0.2
  done
}

# Succeeds if nothing listens on the AppHost's ports.
ports_free() {
  local port
  for port in {8000..8005} {6380..6385} 6390 6391 8090 8010 18888; do
    ! (exec 3<>"/dev/tcp/localhost/$port") 2>/dev/null || return 1
  done
}

# run_tests SECONDS [ARGUMENTS...]: runs `dotnet test`, and adds its results to the totals.
run_tests() { count_tests "$1" dotnet test "${@:2}"; }

# count_tests SECONDS COMMAND...: the command takes xUnit's options. A skipped test is a failure, because every test can
# run on Linux. For another platform, `counted=executed count_tests` leaves skipped tests out.
count_tests() {
  local results code report total=0 succeeded=0
  results=$(mktemp -d "$work/results.XXXXXX")
  timeout --kill-after=20 "$@" --report-xunit-trx --results-directory "$results" </dev/null | tee "$work/tests.log"
  code=$?
  for report in "$results"/*.trx; do
    [[ -f $report ]] || continue
    total=$((total + $(trx_counter "$report" "${counted:-total}")))
    succeeded=$((succeeded + $(trx_counter "$report" passed)))
  done

  passed=$((passed + succeeded))
  failed=$((failed + total - succeeded))
  ((code == 0 && total > 0 && succeeded == total))
  check $? "dotnet test ran and passed all $total tests" \
    "exit code $code"$'\n'"$({ grep -A 8 -E '^(failed|skipped) ' "$work/tests.log"; log_tail tests; } | cut -c 1-300)"
}

trx_counter() { sed -n "s/.*<Counters.* $2=\"\([0-9]*\)\".*/\1/p" "$1" | head -n 1; }

# A machine without access to a container registry may provide a script, next to the checkout, that builds base images.
# They contain the NuGet packages, so they are rebuilt when the list of packages changes.
prepare_base_images() {
  [[ -f ../shared/docker/base-images.sh ]] || return 0
  local packaged=${XDG_CACHE_HOME:-$HOME/.cache}/kvstore-ci/base-image-packages.props
  REBUILD=$(cmp -s Directory.Packages.props "$packaged" || echo 1) \
    step "the base images exist" 1500 bash ../shared/docker/base-images.sh &&
    install -D -m 644 Directory.Packages.props "$packaged"
}

# Stops what is still running, repeats the failures below the long logs, and prints "N passed, N failed".
finish() {
  trap - EXIT INT TERM
  ((${#background_pids[@]} == 0)) || kill -TERM "${background_pids[@]}" 2>/dev/null
  [[ -z ${cleanup:-} ]] || "$cleanup"
  timeout 30 dotnet build-server shutdown --vbcscompiler </dev/null >/dev/null 2>&1
  if [[ -f $work/failures ]]; then
    heading "Failures"
    cat "$work/failures"
  fi

  rm -rf "$work"
  heading "Result"
  echo "$passed passed, $failed failed"
  exit $((failed > 0))
}
trap 'check 1 "the script was interrupted"; finish' EXIT INT TERM
