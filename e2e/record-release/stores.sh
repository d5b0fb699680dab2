# shellcheck shell=bash disable=SC2154
# The part of `run` that records the stores. Each store has a working directory of its own.

shop=namespaces/shop
common_paths=(
    /api/v1/"$shop"
    /api/v1/"$shop"/{pods/web,services/{web,exposed},secrets/binary,configmaps/{large,finalizing}}
    /api/v1/"$shop"/{limitranges/defaults,resourcequotas/few,serviceaccounts/default}
    /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com
    /apis/apps/v1/"$shop"/deployments/web
    /apis/example.com/v1/"$shop"/widgets/one
    /apis/flowcontrol.apiserver.k8s.io/v1/{flowschemas,prioritylevelconfigurations}/jail
    /apis/rbac.authorization.k8s.io/v1/"$shop"/rolebindings/shoppers
    /apis/scheduling.k8s.io/v1/priorityclasses/seven
)

kube() {
    kubectl --kubeconfig admin "$@"
}

# retry COMMAND...: until it succeeds, for about two minutes.
retry() {
    for _ in {1..600}; do
        "$@" >retry.log 2>&1 && return
        sleep 0.2
    done
    fail "In $PWD, this did not succeed: $*"
}

# begin STORE: enters a new working directory. STORE is the directory within the recording.
begin() {
    store=$1
    echo "Recording the store $store"
    cd "$(mktemp -d "$work/store-XXXX")" || return
}

# start PROGRAM FLAG...: starts a server, and writes the kubeconfig `admin`.
start() {
    : >server.out
    "$@" --secure-port=0 --bind-address=127.0.0.1 --authorization-mode=RBAC --service-cluster-ip-range=10.0.0.0/24 \
        --feature-gates=APIServerIdentity=false --token-auth-file="$here/../data/tokens.csv" >server.out 2>>server.log &
    server=$!
    retry grep https:// server.out
    cat >./admin <<END
apiVersion: v1
kind: Config
current-context: admin
clusters: [{name: admin, cluster: {server: "$(grep -om1 'https://[0-9.]*:[0-9]*' server.out)", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: admintoken}}]
contexts: [{name: admin, context: {cluster: admin, user: admin, namespace: shop}}]
END
}

# stop PROCESS [SIGNAL]
stop() {
    kill "-${2:-TERM}" "$1"
    wait "$1" 2>/dev/null || :
}

start_etcd() {
    local client peer
    read -r client peer < <(python3 -c 'import socket
held = [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]
print(*(f"http://127.0.0.1:{it.getsockname()[1]}" for it in held))')
    etcd --data-dir=member --listen-client-urls="$client" --advertise-client-urls="$client" --listen-peer-urls="$peer" \
        --initial-advertise-peer-urls="$peer" --initial-cluster="default=$peer" 2>etcd.log &
    etcd=$!
    etcd_url=$client
    retry etcdctl --endpoints="$etcd_url" endpoint health
}

write_encryption_config() {
    jq -n --arg box "$(openssl rand -base64 32)" --arg gcm "$(openssl rand -base64 32)" --arg cbc "$(openssl rand -base64 24)" '{
        apiVersion: "apiserver.config.k8s.io/v1",
        kind: "EncryptionConfiguration",
        resources: [
            {resources: ["secrets"], providers: [{secretbox: {keys: [{name: "box", secret: $box}]}}]},
            {resources: ["configmaps"], providers: [{aesgcm: {keys: [{name: "gcm", secret: $gcm}]}}]},
            {resources: ["widgets.example.com", "deployments.apps"], providers: [{aescbc: {keys: [{name: "cbc", secret: $cbc}]}}]}
        ]}' >encryption.json
    pack "$store" encryption.json
}

# create_config_map NAME JQ_TEXT
create_config_map() {
    jq -n "{apiVersion: \"v1\", kind: \"ConfigMap\", metadata: {name: \"$1\"}, data: {text: ($2)}}" | kube create -f -
}

# Creates, updates and deletes objects, and waits until the controllers have written theirs.
fill() {
    kube create -f "$here/definitions.yaml"
    retry kube get serviceaccount/default
    retry kube get widgets
    kube create -f "$here/objects.yaml"

    # Encrypted chunks would not compress, and would bloat the repository.
    local repeats=3000
    [ ! -e encryption.json ] || repeats=5
    create_config_map large "\"a long value, stored in chunks. \" * $repeats"
    kube label pod/web release="$version"
    kube delete configmap deleted finalizing --wait=false

    kube wait --timeout=2m flowschema/jail --for=condition=Dangling=false
    kube wait --timeout=2m resourcequota/few --for=jsonpath='{.status.used.services}'=2
    # This is the longest lifetime that a token can have.
    kube create token default --duration=$((1 << 32))s >./token
} >>fill.log

# paths_in COLLECTION...: the path of each object.
paths_in() {
    for collection in "$@"; do
        kube get --raw "$collection" | jq -r --arg collection "$collection" '"\($collection)/\(.items[].metadata.name)"'
    done
}

# Saves the responses for the common paths, and for the paths on standard input.
save_responses() {
    { printf '%s\n' "${common_paths[@]}" && cat; } | sort -u | while read -r path; do
        kube get --raw "$path" | jq --arg path "$path" '{($path): .}'
    done | jq -cs add >responses.json
}

# finish TABLE: packs the files that every store has, and notes its row for that table of the tests.
finish() {
    pack "$store" export.jsonl responses.json token
    local directory=release-$version/$store suffix=
    [ ! -e encryption.json ] || suffix='.encrypted()'
    printf '%s: Released::new("%s", %s, %s)%s,\n' "$1" "${directory%/.}" \
        "$(head -1 export.jsonl | jq .revision)" "$(jq length responses.json)" "$suffix" >>"$work/rows"
}

# finish_sled TABLE. The export comes from a copy of the packed files, so it fails if the store needs another file.
finish_sled() {
    pack "$store" data/objects/{db,conf,tip} data/pki/{ca.crt,ca.key,sa.key}
    mkdir -p copy/objects
    cp data/objects/{db,conf,tip} copy/objects
    apiserver storage export --data-dir=copy >export.jsonl 2>>server.log
    finish "$1"
}

# finish_etcd TABLE
finish_etcd() {
    apiserver storage export --etcd-servers="$etcd_url" >export.jsonl 2>>server.log
    etcdctl --endpoints="$etcd_url" snapshot save snapshot.db >>etcd.log 2>&1
    stop "$etcd"
    pack "$store" snapshot.db
    finish "$1"
}

# record_sled SIGNAL FLAG...
record_sled() {
    start apiserver "${@:2}"
    fill
    save_responses </dev/null
    stop "$server" "$1"
    finish_sled ON_SLED
}

record_simulated() {
    start apiserver --simulate-nodes=2
    fill
    {
        kube create -f "$here/workloads.yaml"
        for workload in deployment/web statefulset/db daemonset/agent; do kube rollout status --timeout=2m $workload; done
        kube wait --timeout=2m job/once --for=condition=Complete
        kube wait --timeout=2m replicationcontroller/old --for=jsonpath='{.status.availableReplicas}'=1
        kube wait --timeout=2m pod/web --for=condition=Ready
    } >>fill.log

    paths_in /api/v1/{nodes,persistentvolumes} /api/v1/"$shop"/{pods,persistentvolumeclaims,replicationcontrollers} \
        /apis/apps/v1/"$shop"/{statefulsets,daemonsets,replicasets,controllerrevisions} \
        /apis/batch/v1/"$shop"/{jobs,cronjobs} /apis/discovery.k8s.io/v1/"$shop"/endpointslices | save_responses
    stop "$server"
    finish_sled SIMULATED
}

# record_etcd FLAG...
record_etcd() {
    start_etcd
    start apiserver --storage-backend=etcd --etcd-servers="$etcd_url" "$@"
    fill
    # With its escapes, the JSON exceeds etcd's limit, so the server compresses it.
    create_config_map compressed '"\u0001" * 270000' >>fill.log
    save_responses <<<"/api/v1/$shop/configmaps/compressed"
    stop "$server"
    finish_etcd ON_ETCD
}

record_cluster_mode() {
    # In cluster mode etcd holds no keys, so a standalone server generates them.
    start apiserver
    stop "$server"
    mv data/pki .
    rm -r data
    pack "$store" pki/{ca.crt,apiserver.crt,apiserver.key,sa.key}

    start_etcd
    start kube-apiserver --etcd-servers="$etcd_url" --emulated-version=1.34 \
        --advertise-address=192.0.2.7 --enable-bootstrap-token-auth --client-ca-file=pki/ca.crt \
        --tls-cert-file=pki/apiserver.crt --tls-private-key-file=pki/apiserver.key \
        --kubelet-client-certificate=pki/apiserver.crt --kubelet-client-key=pki/apiserver.key \
        --service-account-key-file=pki/sa.key --service-account-signing-key-file=pki/sa.key \
        --service-account-issuer=https://kubernetes.default.svc.cluster.local
    kube-controller-manager --kubeconfig=admin --secure-port=0 --root-ca-file=pki/ca.crt \
        --controllers=deployment,replicaset,endpointslice,serviceaccount,resourcequota,root-ca-cert-publisher 2>manager.log &
    local manager=$!
    fill
    {
        kube create -f "$here/real-cluster.yaml"
        kube wait --timeout=2m deployment/web --for=jsonpath='{.status.replicas}'=3
    } >>fill.log
    stop "$manager"

    {
        paths_in /api/v1/nodes /api/v1/"$shop"/{pods,configmaps} /api/v1/namespaces/kube-system/secrets \
            /apis/apps/v1/"$shop"/replicasets /apis/discovery.k8s.io/v1/"$shop"/endpointslices
        echo /apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager
    } | save_responses
    stop "$server"
    finish_etcd IN_CLUSTER_MODE
}

record_stores() {
    begin .
    record_sled TERM

    begin encrypted
    write_encryption_config
    record_sled TERM --encryption-provider-config=encryption.json

    begin rewritten
    start apiserver
    stop "$server"
    apiserver storage compact --data-dir=data >>server.log 2>&1
    record_sled KILL

    begin simulated
    record_simulated

    begin etcd
    record_etcd

    begin etcd-encrypted
    write_encryption_config
    record_etcd --encryption-provider-config=encryption.json

    begin etcd-cluster
    record_cluster_mode
}
