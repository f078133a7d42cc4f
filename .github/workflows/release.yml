name: Release

on:
  release:
    types: [published]

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  TAG: ${{ github.event.release.tag_name }}

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      # A package that is built on Debian 12 runs on newer systems too.
      image: swift:6.3.1-bookworm
      # verify creates namespaces, mounts and cgroups.
      options: --privileged --init --cgroupns=host --volume /tmp
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - name: Check that the tag names the version
        run: grep -F "productVersion = \"${TAG#v}\"" Sources/Model/ClusterModel/ProductVersion.swift
      - name: Update the libraries that the archive includes
        run: apt-get update && DEBIAN_FRONTEND=noninteractive apt-get upgrade --yes
      - run: agents/packaging/prerequisites build run test archive
      - run: agents/packaging/build
      - run: agents/packaging/verify
      - name: Pack
        run: |
          agents/packaging/build-deb --output packages
          agents/packaging/build-rpm --output packages
          agents/packaging/build-archive --output packages
          cd packages
          sha256sum godwit* >SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: packages

  # A job of its own, so that the build has no token that can write.
  attach:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
          path: packages
      - run: gh release upload "$TAG" packages/* --repo "$GITHUB_REPOSITORY" --clobber
        env:
          GH_TOKEN: ${{ github.token }}
