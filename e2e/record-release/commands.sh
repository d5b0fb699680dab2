# shellcheck shell=bash disable=SC2154
# The part of `run` that records the command line, and the files of background clusters.

# list_flags COMMAND...: a line for this command, and for each command below it.
list_flags() {
    local help name=$* flags
    help=$("$@" --help)
    flags=$(sed -nE 's/^ {2,6}((-[[:alnum:]], )?--?[[:alnum:]][[:alnum:]-]*).*/\1/p' <<<"$help" | tr -s ', ' '\n' | sort -u)
    name=${name#apiserver}
    echo "${name# }: $(paste -sd' ' <<<"$flags")"

    awk '/^[^ ]/ { listed = /[Cc]ommands/ } listed && /^  [a-z]/ && $1 != "help" { print $1 }' <<<"$help" |
        while read -r subcommand; do list_flags "$@" "$subcommand"; done
}

record_flags() {
    for name in apiserver kind setup-envtest; do
        list_flags $name
    done >"$recording/flags.txt"
}

# `e2e/tests/server/background/released.rs` expects these ports and nodes.
record_clusters() {
    mkdir -p "$work/clusters/state" "$HOME/.kube"
    cd "$work/clusters" || return
    cat >before <<END
apiVersion: v1
kind: Config
# The user's own.
current-context: ""
clusters:
- name: prod
  cluster: {server: 'https://prod.invalid'}
contexts:
- name: prod
  context: {cluster: prod, user: prod}
users:
- name: prod
  user: {token: secret}
END
    cp before "$HOME/.kube/config"
    cp before "$HOME/other"

    kind create cluster --quiet --name dev --config - <<END
apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
networking: {apiServerPort: 37061}
nodes:
- {role: control-plane, labels: {edge: "yes"}}
- {role: worker}
- {role: worker, labels: {example.com/zone: b, tier: fast}}
END
    apiserver cluster create plain --secure-port=42353
    kind export kubeconfig --quiet --name dev --kubeconfig "$HOME/other"

    cp "$HOME/.kube/config" "$HOME/other" .
    for file in "$HOME"/.local/state/apiserver/clusters/{dev,plain}/*; do
        local copy=state/${file#*/apiserver/clusters/}
        mkdir -p "${copy%/*}"
        sed "s|$HOME|\$HOME|g" "$file" >"$copy"
    done
    pack clusters before config other state/*/*
    for name in dev plain; do apiserver cluster delete $name; done
}
