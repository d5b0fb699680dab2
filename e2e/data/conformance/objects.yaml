# Rules of single kinds that the generic operations do not reach; README.md describes the format.

- name: reviews-agree-with-impersonated-requests
  each:
  - {resource: configmaps, code: 200, allowed: true}
  - {resource: secrets, code: 403, allowed: false}
  steps:
  - send: POST $core/serviceaccounts
    body: {metadata: &reader {name: reader}}
  - send: POST /apis/rbac.authorization.k8s.io/v1/namespaces/$namespace/roles
    body: {metadata: *reader, rules: [{apiGroups: [""], resources: [configmaps], verbs: [list]}]}
  - send: POST /apis/rbac.authorization.k8s.io/v1/namespaces/$namespace/rolebindings
    body: {metadata: *reader, roleRef: {kind: Role, name: reader}, subjects: [{kind: ServiceAccount, name: reader, namespace: $namespace}]}
  - until: GET $core/configmaps
    user: &user system:serviceaccount:$namespace:reader
  - send: GET $core/$resource
    user: *user
    code: $code
  - send: POST /apis/authorization.k8s.io/v1/subjectaccessreviews
    <<: &review
      body: {spec: {user: *user, resourceAttributes: {namespace: $namespace, verb: list, resource: $resource}}}
      has: {status: {allowed: $allowed}}
  - send: POST /apis/authorization.k8s.io/v1/namespaces/$namespace/localsubjectaccessreviews
    <<: *review

# The scenario does the node controller's part, which is to remove the taint of a new node.
- name: schedulable-nodes-are-listed
  each:
  - {cordoned: false, schedulable: 1}
  - {cordoned: true, schedulable: 1}
  - {cordoned: false, schedulable: 2}
  steps:
  - send: POST /api/v1/nodes
    body: {metadata: {name: $namespace}, spec: {unschedulable: $cordoned}}
  - send: PATCH /api/v1/nodes/$namespace
    body: &untainted {spec: {taints: null}}
    has: *untainted
  - send: GET /api/v1/nodes?fieldSelector=spec.unschedulable%3Dfalse
    count: $schedulable

# From one hour to 91 days.
- name: a-pod-certificate-has-a-bounded-lifetime
  since: 37
  each:
  - {seconds: 3599, code: 422, error: maxExpirationSeconds}
  - {seconds: 3600, code: 201, error: null}
  - {seconds: 7862400, code: 201, error: null}
  - {seconds: 7862401, code: 422, error: maxExpirationSeconds}
  steps:
  - send: POST $core/pods
    body:
      metadata: {name: certified}
      spec:
        containers: [{name: main, image: app}]
        volumes:
        - name: identity
          projected:
            sources:
            - podCertificate: {signerName: example.com/signer, keyType: ED25519, credentialBundlePath: bundle.pem, maxExpirationSeconds: $seconds}
    code: $code
    says: $error

- name: a-stored-default-outlives-its-schema
  steps:
  - send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      metadata: {name: things.example.com}
      spec:
        group: example.com
        scope: Cluster
        names: {kind: Thing, plural: things}
        versions: [&v1 {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {a: {type: string, default: A}}}}}]
  - until: POST /apis/example.com/v1/things
    body: {apiVersion: example.com/v1, kind: Thing, metadata: {name: one}}
  - send: PATCH /apis/apiextensions.k8s.io/v1/customresourcedefinitions/things.example.com
    body: {spec: {versions: [{<<: *v1, schema: {openAPIV3Schema: {type: object, properties: {a: {type: string}, b: {type: string, default: B}}}}}]}}
  - until: GET /apis/example.com/v1/things/one
    has: {a: A, b: B}

- name: immutable-data-takes-no-update
  each: [{resource: configmaps}, {resource: secrets}]
  steps:
  - send: POST $core/$resource
    body: &old {metadata: &one {name: one}, data: {key: b2xk}}
  - send: PUT $core/$resource/one
    body: &new {metadata: *one, data: {key: bmV3}}
    has: *new
  - send: PUT $core/$resource/one
    body: &fixed {<<: *new, immutable: true}
  - send: PUT $core/$resource/one
    body: {<<: *old, immutable: true}
    code: 422
    says: "data: Forbidden"
  - send: PUT $core/$resource/one
    body: {<<: *new, immutable: false}
    code: 422
    says: "immutable: Forbidden"
  - send: PUT $core/$resource/one
    body: &labelled {<<: *fixed, metadata: {name: one, labels: {checked: "yes"}}}
    has: *labelled
  - send: DELETE $core/$resource/one

- name: a-priority-class-changes-its-default-but-not-its-policy
  each: [{classes: /apis/scheduling.k8s.io/v1/priorityclasses}]
  steps:
  - send: POST $classes
    body: &class {metadata: *one, value: 7}
  - send: PATCH $classes/one
    <<: &otherPolicy {body: {<<: *class, preemptionPolicy: Never}, code: 422}
  - send: PUT $classes/one
    <<: *otherPolicy
  - send: PATCH $classes/one
    body: {globalDefault: true}
    has: {globalDefault: true}
  - send: PUT $classes/one
    body: *class
    has: {globalDefault: null}

- name: a-quota-takes-limits-in-its-status
  steps:
  - send: POST $core/resourcequotas
    body: {metadata: *one, spec: &low {hard: {cpu: "1", memory: 1Gi}}}
  - send: PUT $core/resourcequotas/one/status
    body: {metadata: *one, status: *low}
    has: {spec: *low, status: *low}
  - send: PATCH $core/resourcequotas/one
    body: {spec: &high {hard: {cpu: "2", memory: 2Gi}}}
    has: {spec: *high}
  - send: PATCH $core/resourcequotas/one/status
    body: {status: *high}
    has: {status: *high}
  - until: GET $core/resourcequotas/one/status
    has: {spec: *high, status: *high}
  - send: PATCH $core/resourcequotas/one/status
    body: {spec: *low, status: *low}
    has: {spec: *high, status: *low}

- name: a-volume-is-attached-and-detached
  each: [{attachments: /apis/storage.k8s.io/v1/volumeattachments}]
  steps:
  - send: POST $attachments
    body: {metadata: *one, spec: &attachment {attacher: csi.example.com, nodeName: worker, source: {persistentVolumeName: one}}}
  - &detached
    send: GET $attachments/one/status
    has: {status: {attached: false}}
  - send: PATCH $attachments/one/status
    body: {status: {attached: true}}
    has: {status: {attached: true}}
    save: {version: /metadata/resourceVersion}
  - send: PUT $attachments/one/status
    body: {metadata: {name: one, resourceVersion: $version}, spec: *attachment, status: {attached: false}}
  - *detached

- name: the-server-has-a-service
  steps:
  - until: GET /api/v1/services
    has: {items: [{metadata: {name: kubernetes, namespace: default}, spec: {ports: [{name: https, port: 443}]}}]}
