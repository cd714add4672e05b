# Builds and tests the packages of a tag such as v1.2.3, and attaches them to a draft release.
# The signing key stays with the maintainer; see "Making a release" in CONTRIBUTING.md.
# Requires the repository variable MAINTAINER, in the form NAME <ADDRESS>.
# This workflow passes actionlint, but has not run on GitHub yet.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  build:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: debian:12
      options: --privileged --init  # the tests boot systemd in containers
    env:
      MUSTER_PACKAGES: build/dist
    steps:
      - name: Install Git
        run: |
          apt-get update
          apt-get upgrade -y  # the static packages include the system's libraries
          apt-get install -y --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: deploy/toolchain /usr/local
      - name: Compare the tag with the version
        run: |
          grep -qF "project(muster VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt ||
            { echo "::error::CMakeLists.txt does not have the version of the tag $GITHUB_REF_NAME"; exit 1; }
      - name: Build the packages, and test their hardening
        run: deploy/release --check "${MAINTAINER:?set this repository variable to NAME <ADDRESS>}" "$MUSTER_PACKAGES"
        env:
          MAINTAINER: ${{ vars.MAINTAINER }}
      - name: Test the packages
        run: |
          deploy/install-deps demo test hosts repository vm vm-arm64
          pytest-3 tests/hosts/repository_test.py tests/hosts/arm64_test.py
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: ${{ env.MUSTER_PACKAGES }}

  draft:
    needs: [test, build]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
          path: packages
      - name: Create a draft release
        run: |
          gh release create "$GITHUB_REF_NAME" packages/* --draft --verify-tag --title "muster ${GITHUB_REF_NAME#v}" \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md) and the [upgrade notes]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/docs/guides/upgrade-notes.md)."
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
