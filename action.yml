name: Set up apiserver
description: Puts apiserver on the PATH, and can make it replace envtest or kind. For Linux with glibc.

inputs:
  replace:
    description: "`envtest`, `kind` or empty. No cluster is created."
    default: ""
  kubernetes-version:
    description: "The Kubernetes version that envtest gets, such as 1.34. It needs `replace: envtest`."
    default: ""

# A composite action has no `post` step, so it saves the cache itself, before any test can fail.
# A repository can require commit hashes in `uses`, and GitHub then requires them here too.
runs:
  using: composite
  steps:
    - id: prepare
      shell: sh
      run: sh "$GITHUB_ACTION_PATH/packaging/action/setup" prepare
      env:
        INPUT_REPLACE: ${{ inputs.replace }}
        INPUT_KUBERNETES_VERSION: ${{ inputs.kubernetes-version }}
        ACTION_REPOSITORY: ${{ github.action_repository }}
        ACTION_REF: ${{ github.action_ref }}
    - id: cache
      if: steps.prepare.outputs.key != ''
      uses: actions/cache/restore@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
      with:
        path: ${{ steps.prepare.outputs.binary }}
        key: ${{ steps.prepare.outputs.key }}
    - if: steps.prepare.outputs.key != '' && steps.cache.outputs.cache-hit != 'true'
      shell: sh
      run: sh "$GITHUB_ACTION_PATH/packaging/action/setup" build
    - if: steps.prepare.outputs.key != '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
      with:
        path: ${{ steps.prepare.outputs.binary }}
        key: ${{ steps.prepare.outputs.key }}
    - shell: sh
      run: sh "$GITHUB_ACTION_PATH/packaging/action/setup" activate
      env:
        INPUT_REPLACE: ${{ inputs.replace }}
        INPUT_KUBERNETES_VERSION: ${{ inputs.kubernetes-version }}
