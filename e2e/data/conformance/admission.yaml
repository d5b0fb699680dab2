# The default admission plugins; README.md describes the format. kube-apiserver's plugins read from caches, so a dry run
# waits until an earlier write is in force. No scenario here needs a controller.

- name: only-an-active-namespace-takes-objects
  steps:
  - send: POST /api/v1/namespaces/absent/configmaps
    body: &plain {metadata: {name: plain}}
    code: 404
  - send: DELETE /api/v1/namespaces/kube-public?dryRun=All
    code: 403
    says: this namespace may not be deleted
  - send: POST $core/configmaps
    body: {metadata: {name: held, finalizers: [example.com/hold]}}
  - send: DELETE $core
  - until: POST $core/configmaps?dryRun=All
    body: *plain
    code: 403
    says: because it is being terminated

- name: a-pod-needs-its-service-account
  steps:
  - send: POST $core/pods
    body: &pod
      metadata: &web {name: web}
      spec: &spec {serviceAccountName: app, containers: [&main {name: main, image: app}]}
    code: 403
    says: serviceaccount "app" not found
  - &account
    send: POST $core/serviceaccounts
    body: {metadata: {name: app}, imagePullSecrets: [{name: registry}]}
  - send: POST $core/pods
    body: *pod
    has: {spec: {imagePullSecrets: [{name: registry}]}}

- name: a-token-is-mounted-unless-declined
  each:
  - {account: null, pod: null, mounts: &token [{mountPath: /var/run/secrets/kubernetes.io/serviceaccount}]}
  - {account: true, pod: null, mounts: *token}
  - {account: false, pod: null, mounts: []}
  - {account: null, pod: true, mounts: *token}
  - {account: true, pod: true, mounts: *token}
  - {account: false, pod: true, mounts: *token}
  - {account: null, pod: false, mounts: []}
  - {account: true, pod: false, mounts: []}
  - {account: false, pod: false, mounts: []}
  steps:
  - send: POST $core/serviceaccounts
    body: {metadata: {name: app}, automountServiceAccountToken: $account}
  - send: POST $core/pods
    body: {metadata: *web, spec: {<<: *spec, automountServiceAccountToken: $pod}}
    has: {spec: {containers: [{volumeMounts: $mounts}]}}

- name: a-limit-range-sets-defaults-and-bounds
  steps:
  - *account
  - send: POST $core/limitranges
    body: {metadata: {name: cpu}, spec: {limits: [{type: Container, max: {cpu: "1"}, default: {cpu: 500m}, defaultRequest: {cpu: 100m}}]}}
  - until: POST $core/pods?dryRun=All
    body: *pod
    has: {spec: {containers: [{resources: {requests: {cpu: 100m}, limits: {cpu: 500m}}}]}}
  - send: POST $core/pods
    body: &large {metadata: *web, spec: {<<: *spec, containers: [{<<: *main, resources: {limits: {cpu: "2"}}}]}}
    code: 403
    says: maximum cpu usage per Container is 1
  - send: PATCH $core/limitranges/cpu
    body: {spec: {limits: [{type: Container, max: {cpu: "2"}}]}}
  - until: POST $core/pods?dryRun=All
    body: *large

- name: a-full-quota-refuses-objects
  steps:
  - send: POST $core/resourcequotas
    body: {metadata: {name: none}, spec: {hard: &none {secrets: "0"}}}
  - send: PATCH $core/resourcequotas/none/status
    body: {status: {hard: *none, used: *none}}
  - until: POST $core/secrets?dryRun=All
    body: *plain
    code: 403
    says: "exceeded quota: none"
  - send: POST $core/configmaps
    body: *plain

- name: a-namespace-enforces-its-security-level
  steps:
  - *account
  - send: PATCH $core
    body: {metadata: {labels: {pod-security.kubernetes.io/enforce: baseline}}}
  - until: POST $core/pods?dryRun=All
    body: {metadata: *web, spec: {<<: *spec, hostPID: true}}
    code: 403
    says: violates PodSecurity "baseline:latest"
  - send: POST $core/pods
    body: *pod

- name: a-pod-gets-the-priority-of-its-class
  steps:
  - *account
  - send: POST $core/pods
    body: &urgent {metadata: *web, spec: {<<: *spec, priorityClassName: urgent}}
    code: 403
    says: no PriorityClass with name urgent was found
  - send: POST /apis/scheduling.k8s.io/v1/priorityclasses
    body: {metadata: {name: urgent}, value: 7, preemptionPolicy: Never}
  - until: POST $core/pods?dryRun=All
    body: *urgent
    has: {spec: {priority: 7, preemptionPolicy: Never}}

- name: a-pod-gets-the-overhead-of-its-runtime
  steps:
  - *account
  - send: POST $core/pods
    body: &sandboxed {metadata: *web, spec: {<<: *spec, runtimeClassName: sandbox}}
    code: 403
    says: RuntimeClass "sandbox" not found
  - send: POST /apis/node.k8s.io/v1/runtimeclasses
    body: {metadata: {name: sandbox}, handler: sandbox, overhead: {podFixed: {cpu: 10m}}}
  - until: POST $core/pods?dryRun=All
    body: *sandboxed
    has: {spec: {overhead: {cpu: 10m}}}

- name: a-pod-tolerates-a-lost-node-for-five-minutes
  steps:
  - *account
  - send: POST $core/pods
    body: *pod
    has:
      spec:
        tolerations:
        - {key: node.kubernetes.io/not-ready, effect: NoExecute, tolerationSeconds: 300}
        - {key: node.kubernetes.io/unreachable, effect: NoExecute, tolerationSeconds: 300}

- name: a-new-node-is-tainted
  steps:
  - send: POST /api/v1/nodes
    body: *plain
    has: {spec: {taints: [{key: node.kubernetes.io/not-ready, effect: NoSchedule}]}}

- name: a-pod-gets-the-zone-of-its-node
  since: 35
  steps:
  - *account
  - &node
    send: POST /api/v1/nodes
    body: {metadata: {name: $namespace, labels: &zone {topology.kubernetes.io/zone: north}}, status: {allocatable: {cpu: "1", memory: 1Gi}}}
  - until: POST $core/pods?dryRun=All
    body: {metadata: *web, spec: {<<: *spec, nodeName: $namespace}}
    has: {metadata: {labels: *zone}}

- name: a-resize-must-fit-the-node
  since: 36
  steps:
  - *account
  - *node
  - &resizable
    send: POST $core/pods
    body:
      metadata: *web
      spec:
        <<: *spec
        nodeName: $namespace
        automountServiceAccountToken: false
        initContainers: [{name: init, image: app, resources: &small {requests: {cpu: 100m}}}]
        containers: [{<<: *main, resources: *small}]
  - until: PATCH $core/pods/web/resize?dryRun=All
    body: {spec: {containers: [{<<: *main, resources: {requests: {cpu: "2"}}}]}}
    code: 403
    says: enough allocatable resources
  - send: PATCH $core/pods/web/resize
    body: {spec: {containers: [{<<: *main, resources: &medium {requests: {cpu: 200m}}}]}}

- name: a-resize-needs-the-features-of-the-node
  since: 37
  steps:
  - *account
  - *node
  - *resizable
  - until: PATCH $core/pods/web/resize?dryRun=All
    body: &resizedInit {spec: {initContainers: [{name: init, image: app, resources: *medium}]}}
    code: 403
    says: requires features InPlacePodVerticalScalingInitContainers
  - send: PATCH /api/v1/nodes/$namespace/status
    body: {status: {declaredFeatures: [InPlacePodVerticalScalingInitContainers]}}
  - until: PATCH $core/pods/web/resize?dryRun=All
    body: *resizedInit

- name: a-claim-gets-the-default-class
  steps:
  - send: POST /apis/storage.k8s.io/v1/storageclasses
    body: {metadata: {name: usual, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}, provisioner: example.com/disk}
  - until: POST $core/persistentvolumeclaims?dryRun=All
    body: &claim {metadata: *web, spec: &claimSpec {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
    has: {spec: {storageClassName: usual}}

- name: claims-and-volumes-get-finalizers
  steps:
  - send: POST $core/persistentvolumeclaims
    body: *claim
    has: {metadata: {finalizers: [kubernetes.io/pvc-protection]}}
  - send: POST /api/v1/persistentvolumes
    body: {metadata: *web, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: csi.example.com, volumeHandle: one}}}
    has: {metadata: {finalizers: [kubernetes.io/pv-protection]}}

- name: a-claim-grows-only-if-its-class-allows-it
  steps:
  - send: POST /apis/storage.k8s.io/v1/storageclasses
    body: {metadata: {name: fixed}, provisioner: example.com/disk}
  - send: POST $core/persistentvolumeclaims
    body: {metadata: *web, spec: {<<: *claimSpec, storageClassName: fixed}}
  - send: PATCH $core/persistentvolumeclaims/web/status
    body: {status: {phase: Bound}}
  - send: PATCH $core/persistentvolumeclaims/web
    body: &grown {spec: {resources: {requests: {storage: 2Gi}}}}
    code: 403
    says: must support resize
  - send: PATCH /apis/storage.k8s.io/v1/storageclasses/fixed
    body: {allowVolumeExpansion: true}
  - until: PATCH $core/persistentvolumeclaims/web
    body: *grown

- name: an-ingress-gets-the-default-class
  steps:
  - send: POST /apis/networking.k8s.io/v1/ingressclasses
    body: {metadata: {name: usual, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}}, spec: {controller: example.com/one}}
  - until: POST /apis/networking.k8s.io/v1/namespaces/$namespace/ingresses?dryRun=All
    body: {metadata: *web, spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}}
    has: {spec: {ingressClassName: usual}}

- name: no-client-certificate-names-system-masters
  steps:
  - send: POST /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      metadata: *web
      spec: &request
        signerName: kubernetes.io/kube-apiserver-client
        usages: [client auth]
        # The subject is O=system:masters, CN=someone.
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIbk1JR05BZ0VBTUNzeEZ6QVZCZ05WQkFvTURuTjVjM1JsYlRwdFlYTjBaWEp6TVJBd0RnWURWUVFEREFkegpiMjFsYjI1bE1Ga3dFd1lIS29aSXpqMENBUVlJS29aSXpqMERBUWNEUWdBRUduYy9QZE81YnR2dHVjNzhlRDFxCm15VDc1cXZZaE1heHRtS3U1cnZ3bzFMaDZheldDTm9IMi8zRnJmcjh1RTloUjdzRFhiVlB0V05yRXpaTUlTUWgKODZBQU1Bb0dDQ3FHU000OUJBTUNBMGtBTUVZQ0lRQ3lTakM5aC80R3U0S1I0MDdsWUNJdHMzUWpvWkV0alQwbQo0a3FabEVKMXlRSWhBS24zQm85SjIvYm5jN0dNMzhvZG44bmtHQXl1RXNObkV0SWZZWWdoZzQxQwotLS0tLUVORCBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0K
    code: 403
    says: with system:masters group is not allowed

- name: approving-and-signing-need-the-signer
  each:
  - {verb: approve, subresource: approval, condition: Approved}
  - {verb: sign, subresource: status, condition: Failed}
  steps:
  - &role
    send: POST /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      metadata: &own {name: $namespace}
      rules: [&writes {apiGroups: [certificates.k8s.io], resources: ["*"], verbs: [create, patch]}]
  - &binding
    send: POST /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
    body: {metadata: *own, roleRef: {kind: ClusterRole, name: $namespace}, subjects: [{kind: User, name: $namespace}]}
  - send: POST /apis/certificates.k8s.io/v1/certificatesigningrequests
    body: {metadata: *own, spec: {<<: *request, signerName: example.com/signer}}
  - <<: &decide
      until: PATCH /apis/certificates.k8s.io/v1/certificatesigningrequests/$namespace/$subresource?dryRun=All
      user: $namespace
      body: {status: {conditions: [{type: $condition, status: "True"}]}}
    code: 403
    says: user not permitted to $verb requests with signerName
  - &permit
    send: PATCH /apis/rbac.authorization.k8s.io/v1/clusterroles/$namespace
    body: {rules: [*writes, {apiGroups: [certificates.k8s.io], resources: [signers], resourceNames: [example.com/signer], verbs: [$verb]}]}
  - *decide

- name: a-trust-bundle-needs-the-signer
  since: 37
  each: [{verb: attest}]
  steps:
  - *role
  - *binding
  - <<: &publish
      until: POST /apis/certificates.k8s.io/v1/clustertrustbundles?dryRun=All
      user: $namespace
      body:
        metadata: {name: "example.com:signer:one"}
        spec:
          signerName: example.com/signer
          trustBundle: |
            -----BEGIN CERTIFICATE-----
            MIIBdTCCARugAwIBAgIUHT5eDX2H4dsP8saiHxzuG6PDOPgwCgYIKoZIzj0EAwIw
            DzENMAsGA1UEAwwEc2VlZDAgFw0yNjEyMjYxMjMyNTdaGA8yMTI2MTIwMjEyMzI1
            N1owDzENMAsGA1UEAwwEc2VlZDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABMDj
            YOMVYh9ol1NJcBi5NGF8aebX2dgzsMUabSgxCOzgBVNNI4HgSe0OoD/4JiZlyrSR
            G3ZSBzTHipj7GQxvdzqjUzBRMB0GA1UdDgQWBBSgWzSn2+v3zIbqgYUkSM8ANr+G
            9DAfBgNVHSMEGDAWgBSgWzSn2+v3zIbqgYUkSM8ANr+G9DAPBgNVHRMBAf8EBTAD
            AQH/MAoGCCqGSM49BAMCA0gAMEUCIDh39QeMhkvHIx12iVpSg0/uW2i3n2nkgTr0
            wxHZJTmVAiEAq4v3My2yWOgIR7rH62ZHInXVzCKYUAbjMH9WCkkFBWE=
            -----END CERTIFICATE-----
    code: 403
    says: user not permitted to attest for signerName
  - *permit
  - *publish

- name: a-webhook-changes-objects
  steps:
  - send: POST /apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations
    body: &webhooks
      metadata: *own
      webhooks:
      - name: hook.example.com
        clientConfig: $webhook
        sideEffects: None
        admissionReviewVersions: [v1]
        namespaceSelector: &here {matchLabels: {kubernetes.io/metadata.name: $namespace}}
        rules: [{apiGroups: [""], apiVersions: [v1], operations: ["*"], resources: [configmaps]}]
  - until: POST $core/configmaps?dryRun=All
    body: &patched {metadata: *web, data: {patch: '[{"op": "add", "path": "/data/seen", "value": "yes"}]'}}
    has: &seen {data: {seen: "yes"}}
  - send: POST $core/configmaps
    body: *patched
    has: *seen
  - send: PATCH $core/configmaps/web
    body: {data: {seen: "no"}}
  - send: GET $core/configmaps/web
    has: *seen
  - send: POST /api/v1/namespaces/default/configmaps?dryRun=All
    body: *patched
    has: {data: {seen: null}}

- name: a-webhook-denies-writes
  steps:
  - send: POST /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations
    body: *webhooks
  - until: POST $core/configmaps?dryRun=All
    body: &unwanted {metadata: *web, data: {deny: CREATE}}
    <<: &denied {code: 400, says: admission webhook "hook.example.com" denied the request}
  - send: POST $core/configmaps
    body: *unwanted
    <<: *denied
  - send: POST $core/configmaps
    body: {metadata: *web, data: {deny: DELETE}}
  - send: PATCH $core/configmaps/web
    body: {data: {deny: UPDATE}}
    <<: *denied
  - send: DELETE $core/configmaps/web
    <<: *denied
  # A validating webhook may not return a patch, so this call fails, and with it the request.
  - send: PATCH $core/configmaps/web
    body: *patched
    code: 500
    says: failed calling webhook
  - send: DELETE /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/$namespace
  - until: DELETE $core/configmaps/web

- name: a-policy-validates-with-variables
  steps:
  - send: POST /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies
    body:
      metadata: *own
      spec:
        matchConstraints: &deployments
          namespaceSelector: *here
          resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments]}]
        variables:
        - {name: replicas, expression: object.spec.replicas}
        - {name: isEven, expression: variables.replicas % 2 == 0}
        validations: [{expression: variables.isEven, messageExpression: "string(variables.replicas) + ' is odd'"}]
  - send: POST /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings
    body: {metadata: *own, spec: {policyName: $namespace, validationActions: [Deny]}}
  - until: POST /apis/apps/v1/namespaces/$namespace/deployments?dryRun=All
    body: &three
      metadata: *web
      spec: &deployment {replicas: 3, selector: {matchLabels: *web}, template: {metadata: {labels: *web}, spec: *spec}}
    code: 422
  - send: POST /apis/apps/v1/namespaces/$namespace/deployments
    body: *three
    code: 422
    says: 3 is odd
  - send: POST /apis/apps/v1/namespaces/$namespace/deployments
    body: {metadata: *web, spec: {<<: *deployment, replicas: 2}}
  - send: POST /apis/apps/v1/namespaces/default/deployments
    body: *three

- name: a-policy-changes-replicas
  since: 36
  each:
  - mutation: {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{replicas: object.spec.replicas + 4}}"}}
    result: {spec: {replicas: 7}}
  steps: &mutate
  - send: POST /apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicies
    body: {metadata: *own, spec: {matchConstraints: *deployments, reinvocationPolicy: Never, mutations: [$mutation]}}
  - send: POST /apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicybindings
    body: {metadata: *own, spec: {policyName: $namespace}}
  - until: POST /apis/apps/v1/namespaces/$namespace/deployments?dryRun=All
    body: *three
    has: $result
  - send: POST /apis/apps/v1/namespaces/$namespace/deployments
    body: *three
  - send: GET /apis/apps/v1/namespaces/$namespace/deployments/web
    has: $result

- name: a-policy-adds-an-annotation
  since: 36
  each:
  - mutation: {patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/metadata/annotations', value: {'seen': 'yes'}}]"}}
    result: {metadata: {annotations: {seen: "yes"}}}
  steps: *mutate
