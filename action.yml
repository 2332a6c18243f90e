name: rmq-lite
description: Installs rmq-lite and runs a command against its own RocketMQ-compatible server, whose address is in NAMESRV_ADDR
inputs:
  run:
    description: the command to run, such as mvn test; if omitted, the action only adds rmq-lite to PATH
    required: false
  download-url:
    description: a URL that serves SHA256SUMS and the archives; the default is the release whose tag follows the @ in `uses`
    required: false
runs:
  using: composite
  steps:
    - id: download
      run: bash "$GITHUB_ACTION_PATH/packaging/action.sh" download
      shell: bash
      env:
        ACTION_REPOSITORY: ${{ github.action_repository }}
        ACTION_REF: ${{ github.action_ref }}
        DOWNLOAD_URL: ${{ inputs.download-url }}
    - id: cache
      if: steps.download.outputs.cache-key != ''
      uses: actions/cache/restore@v5
      with:
        key: ${{ steps.download.outputs.cache-key }}
        path: ${{ steps.download.outputs.cache-path }}
    - if: steps.download.outputs.cache-key != ''
      run: bash "$GITHUB_ACTION_PATH/packaging/action.sh" build
      shell: bash
    # Saved before the command runs, so that a job with failing tests also fills the cache.
    - if: steps.download.outputs.cache-key != '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v5
      with:
        key: ${{ steps.download.outputs.cache-key }}
        path: ${{ steps.download.outputs.cache-path }}
    - run: rmq-lite run --keep-on-fail "$RUNNER_TEMP/rmq-lite" -- bash -ec "$RUN"
      if: inputs.run != ''
      shell: bash
      env:
        RUN: ${{ inputs.run }}
