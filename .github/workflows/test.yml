name: Test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: test-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    container:
      image: swift:6.3.1-bookworm
      # The tests create cgroups and namespaces, and their overlay mounts cannot be on the container's own overlay.
      options: --privileged --init --cgroupns=host --shm-size=4g --volume /tmp --volume /var/tmp
    env:
      GODWIT_TEST_RECORD: /var/tmp/godwit-record
      SLOW: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      # A cache is found only with the compressor that saved it, and some stages install this one.
      - run: apt-get update && apt-get install --yes zstd

      - name: Run the default stages
        if: env.SLOW == 'false'
        run: integration/test

      - name: Restore the record of passes
        if: env.SLOW == 'true'
        uses: actions/cache/restore@v4
        with:
          path: ${{ env.GODWIT_TEST_RECORD }}
          key: record-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: record-
      - name: Run the slow checks that are due
        if: env.SLOW == 'true'
        run: integration/test --due 180
      - name: Save the record of passes
        if: always() && env.SLOW == 'true'
        uses: actions/cache/save@v4
        with:
          path: ${{ env.GODWIT_TEST_RECORD }}
          key: record-${{ github.run_id }}-${{ github.run_attempt }}

      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: /tmp/godwit-test.*/*.log
