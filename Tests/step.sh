# step.sh - a named and timed step of Tests/run or .ci/run.
# shellcheck shell=bash

# step NAME COMMAND...
step() {
    local TIMEFORMAT="-- $1: %0R s; CPU: %0U s user, %0S s system" status=0
    printf '\n== %s\n' "$1"
    time { "${@:2}" || status=$?; }
    return "$status"
}
