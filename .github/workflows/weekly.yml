# Runs the stages that .ci/run omits, and reports the line coverage.
# This workflow passes actionlint, but has not run on GitHub yet.
name: Weekly

on:
  schedule:
    - cron: "43 5 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  weekly:
    uses: ./.github/workflows/test.yml
    with:
      commands: >-
        ["tests/stage asan", "tests/stage asan_full", "tests/stage tsan_full", "tests/stage release",
        "tests/stage packages", "tests/stage long", "tests/stage long_hosts",
        "tests/stage kernel_debian11", "tests/stage kernel_debian12", "tests/stage kernel_debian13",
        "tests/stage bench", "tests/stage seeds", "tests/stage fuzz", "tests/stage faults",
        "tests/stage prerequisites", "tests/stage sources", "tests/stage operations_full", "tests/stage debian13", "tests/stage newer_software",
        "deploy/install-deps build test all && tools/coverage"]
