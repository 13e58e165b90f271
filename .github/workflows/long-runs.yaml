# Runs the full forms of the suites that have waited longest, and commits their record.
name: Long runs

on:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: write

concurrency: long-runs

jobs:
  run:
    # Most suites run on the package, whose link-time optimisation needs a runner with 24 GiB of memory. Name its label here.
    runs-on: ubuntu-24.04
    # The last suite may hang for three hours before it fails.
    timeout-minutes: 360
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          # The suites run many programs of others. Only the last step gets the token.
          persist-credentials: false
      - uses: ./.github/actions/installers
      - run: apt-get install --yes --no-install-recommends build-essential debhelper help2man
      # The outcomes of the originals, and what the gate of a release would otherwise build.
      - uses: actions/cache/restore@v4
        with:
          path: |
            target/faults/*/original/*.json
            target/tools/commits
            target/tools/training
          key: long-runs-
      - run: cargo xtask long-runs --minutes 170
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: |
            target/faults/*/original/*.json
            target/tools/commits
            target/tools/training
          key: long-runs-${{ github.run_id }}
      - if: always()
        env:
          REMOTE: https://x-access-token:${{ github.token }}@github.com/${{ github.repository }}
        run: |
          git diff --quiet xtask/long-runs.txt && exit
          git config user.name "github-actions[bot]"
          git config user.email "github-actions[bot]@users.noreply.github.com"
          git commit --message "Record the long runs" xtask/long-runs.txt
          git pull --rebase "$REMOTE" "$GITHUB_REF_NAME"
          git push "$REMOTE" "HEAD:$GITHUB_REF_NAME"
