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
