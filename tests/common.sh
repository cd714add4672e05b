# Shared by tests/run and tests/stage, which source it from the project's root directory.

# Leaves the build directory to the user who called sudo.
[ -z "${SUDO_UID:-}" ] || trap '[ ! -d build ] || chown -R "$SUDO_UID${SUDO_GID:+:$SUDO_GID}" build' EXIT

step() { printf '\n[%4ds] %s\n' "$SECONDS" "$*"; }

# Tests with one of these labels need more time or more software than tests/run has. tests/stage runs them.
STAGE_LABELS=$(sed -n 's/.*"label": "\([^"]*\)".*/\1/p' CMakePresets.json)

# Most tests wait more than they compute, so four run on each core. CPU-bound tests claim several of these slots.
test_slots() { echo $((4 * $(tools/jobs))); }

# End-to-end tests wait even more.
e2e_slots() { echo $((7 * $(tools/jobs))); }

# A test in a virtual machine claims four of these slots, so two cores run three machines.
vm_slots() { echo $((6 * $(tools/jobs))); }

# run_tests STAGE PRESET [CTEST-ARGUMENT...]. A proxy cannot reach into the tests' network namespaces.
run_tests() {
  env -u http_proxy -u https_proxy -u all_proxy -u HTTP_PROXY -u HTTPS_PROXY -u ALL_PROXY \
    tests/without-installation tools/run-ctest "$1" "build/$2" "${@:3}"
}
