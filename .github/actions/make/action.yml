name: make
description: Runs make targets through .ci/run on Debian, with Go's modules and builds cached.

inputs:
  target:
    description: The targets and their variables.
    required: true
  cache:
    description: The name of this job's cache. Jobs build with different flags, so each has its own.
    required: true

runs:
  using: composite
  steps:
    # A cache cannot be changed. So the key has the week, and the first run of a week saves the last cache with what it has added.
    - id: week
      shell: bash
      run: echo "week=$(date +%G-%V)" >>"$GITHUB_OUTPUT"
    - uses: actions/cache@v5
      with:
        path: ~/.cache/redlock-ci
        key: ${{ inputs.cache }}-${{ hashFiles('**/go.sum') }}-${{ steps.week.outputs.week }}
        restore-keys: ${{ inputs.cache }}-
    - shell: bash
      run: .ci/debian $TARGET
      env:
        TARGET: ${{ inputs.target }}
        VULNDB_REQUIRED: "true"
