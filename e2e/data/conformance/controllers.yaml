# Scenarios that need controllers, but no node; README.md describes the format.

- name: a-namespace-deletes-its-pods-first
  steps:
  - send: POST $core/pods
    body:
      metadata: {name: web, finalizers: [example.com/hold]}
      # No node takes these pods, so that only the scenarios change them.
      spec: &spec {nodeSelector: {example.com/node: absent}, containers: [&main {name: main, image: app}]}
  - send: POST $core/configmaps
    body: {metadata: &web {name: web}}
  - send: DELETE $core
  # The controller writes its conditions at the end of a pass.
  - until: GET $core
    has: {status: {conditions: [{type: NamespaceDeletionContentFailure}]}}
  - send: GET $core/pods/web
    save: {deleted: /metadata/deletionTimestamp}
  - send: GET $core/configmaps/web
    has: {metadata: {deletionTimestamp: null}}
  - send: PATCH $core/pods/web
    body: {metadata: {finalizers: null}}
  - until: GET $core
    code: 404
  - send: GET $core/configmaps/web
    code: 404

- name: a-namespace-has-a-service-account
  steps:
  - until: DELETE $core/serviceaccounts/default
  - until: GET $core/serviceaccounts/default

- name: a-namespace-has-the-root-certificate
  steps:
  - until: GET $core/configmaps/kube-root-ca.crt
    save: {certificate: /data/ca.crt}
  - send: DELETE $core/configmaps/kube-root-ca.crt
  - until: PATCH $core/configmaps/kube-root-ca.crt
    body: {data: {ca.crt: changed}}
  - until: GET $core/configmaps/kube-root-ca.crt
    has: {data: {ca.crt: $certificate}}

- name: dependents-follow-their-owner
  each:
  - {policy: Background, code: 404}
  - {policy: Foreground, code: 404}
  - {policy: Orphan, code: 200}
  steps:
  - send: POST $core/configmaps
    body: {metadata: {name: owner}}
    save: {owner: /metadata/uid}
  - send: POST $core/configmaps
    body: {metadata: {name: other}}
    save: {other: /metadata/uid}
  - send: POST $core/configmaps
    body: {metadata: {name: owned, ownerReferences: [&owner {apiVersion: v1, kind: ConfigMap, name: owner, uid: $owner}]}}
  - send: POST $core/configmaps
    body: {metadata: {name: shared, ownerReferences: [*owner, {<<: *owner, name: other, uid: $other}]}}
  - send: DELETE $core/configmaps/owner?propagationPolicy=$policy
  - until: GET $core/configmaps/owner
    code: 404
  - until: GET $core/configmaps/owned
    code: $code
    has: {metadata: {ownerReferences: []}}
  - send: GET $core/configmaps/shared
    has: {metadata: {ownerReferences: [{name: other}]}}

- name: a-cluster-role-gathers-rules
  steps:
  - send: POST /apis/rbac.authorization.k8s.io/v1/clusterroles
    body: {metadata: {name: whole}, aggregationRule: {clusterRoleSelectors: [{matchLabels: {part-of: whole}}]}}
  - send: POST /apis/rbac.authorization.k8s.io/v1/clusterroles
    body: {metadata: {name: part, labels: {part-of: whole}}, rules: &rules [{apiGroups: [example.com], resources: [things], verbs: [get]}]}
  - until: GET /apis/rbac.authorization.k8s.io/v1/clusterroles/whole
    has: {rules: *rules}
  - send: DELETE /apis/rbac.authorization.k8s.io/v1/clusterroles/part
  - until: GET /apis/rbac.authorization.k8s.io/v1/clusterroles/whole
    has: {rules: []}

- name: an-unused-claim-can-be-deleted
  each:
  - path: /api/v1/namespaces/default/persistentvolumeclaims
    object: {metadata: *web, spec: &claim {storageClassName: absent, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
  steps: &unprotect
  - send: POST $path
    body: $object
    save: {protection: /metadata/finalizers/0}
  - send: DELETE $path/web
  - until: GET $path/web
    code: 404

- name: an-unused-volume-can-be-deleted
  each:
  - path: /api/v1/persistentvolumes
    object: {metadata: *web, spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: csi.example.com, volumeHandle: one}}}
  steps: *unprotect

- name: an-unused-attributes-class-can-be-deleted
  since: 34
  each:
  - path: /apis/storage.k8s.io/v1/volumeattributesclasses
    object: {metadata: *web, driverName: csi.example.com, parameters: {speed: fast}}
  steps: *unprotect

- name: a-policy-reports-type-errors
  steps:
  - send: POST /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies
    body:
      metadata: *web
      spec:
        matchConstraints: {resourceRules: [{apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [CREATE], resources: [leases]}]}
        validations: [{expression: object.spec.absent == 1}]
  - until: GET /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/web
    has: {status: {observedGeneration: 1, typeChecking: {expressionWarnings: [{fieldRef: "spec.validations[0].expression"}]}}}

- name: a-quota-counts-objects
  each:
  - {api: /api/v1, resource: secrets, counted: secrets, object: {metadata: *web}}
  - {api: /api/v1, resource: services, counted: services, object: {metadata: *web, spec: {ports: [{port: 80}]}}}
  - {api: /api/v1, resource: persistentvolumeclaims, counted: persistentvolumeclaims, object: {metadata: *web, spec: *claim}}
  - api: /api/v1
    resource: replicationcontrollers
    counted: replicationcontrollers
    object: {metadata: *web, spec: {replicas: 0, template: &template {metadata: {labels: *web}, spec: *spec}}}
  - api: /apis/apps/v1
    resource: replicasets
    counted: count/replicasets.apps
    object: {metadata: *web, spec: {replicas: 0, selector: {matchLabels: *web}, template: *template}}
  steps:
  - send: POST $core/resourcequotas
    body: {metadata: *web, spec: {hard: &counts {$counted: "0", resourcequotas: "1"}}}
  - until: GET $core/resourcequotas/web
    has: {status: {hard: *counts, used: {$counted: "0", resourcequotas: "1"}}}
  # kube-apiserver charges a quota only once its cache has the status. A refusal shows that it does.
  - until: POST $api/namespaces/$namespace/$resource?dryRun=All
    body: $object
    <<: &exceeded {code: 403, says: exceeded quota}
  - send: PATCH $core/resourcequotas/web
    body: {spec: {hard: {$counted: "1"}}}
  - until: POST $api/namespaces/$namespace/$resource
    body: $object
  - until: GET $core/resourcequotas/web
    has: {status: {used: {$counted: "1"}}}
  - send: DELETE $api/namespaces/$namespace/$resource/web?propagationPolicy=Background
  - until: GET $core/resourcequotas/web
    has: {status: {used: {$counted: "0"}}}

- name: a-quota-sums-the-requests-of-pods
  steps:
  - send: POST $core/resourcequotas
    body: {metadata: *web, spec: {hard: &hard {cpu: "1", memory: 1Gi, ephemeral-storage: 5Gi, requests.example.com/gpu: "3"}}}
  - &unused
    until: GET $core/resourcequotas/web
    has: {status: {hard: *hard, used: {cpu: "0", memory: "0", ephemeral-storage: "0", requests.example.com/gpu: "0"}}}
  - until: POST $core/pods?dryRun=All
    body: {metadata: *web, spec: {<<: *spec, containers: [{<<: *main, resources: {requests: {cpu: "2", memory: 1Mi}}}]}}
    <<: *exceeded
  - send: POST $core/pods
    body:
      metadata: *web
      # The patch below would remove a token's mount, and be refused for that instead.
      spec: &sized {<<: *spec, automountServiceAccountToken: false, containers: [{<<: *main, resources: {limits: {cpu: 600m, memory: 200Mi, ephemeral-storage: 1Gi, example.com/gpu: "1"}}}]}
  - until: GET $core/resourcequotas/web
    has: {status: {used: {cpu: 600m, memory: 200Mi, ephemeral-storage: 1Gi, requests.example.com/gpu: "1"}}}
  - until: POST $core/pods?dryRun=All
    body: {metadata: {name: second}, spec: *sized}
    <<: *exceeded
  - send: PATCH $core/pods/web
    body: {spec: {containers: [&modest {<<: *main, resources: {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 200m, memory: 200Mi}}}]}}
    code: 422
  - send: DELETE $core/pods/web
  - *unused

- name: a-quota-counts-pods-by-scope
  each:
  - &byClass {scope: BestEffort, opposite: NotBestEffort, spec: *spec, used: {pods: "1"}, zero: {pods: "0"}}
  - {<<: *byClass, scope: NotBestEffort, opposite: BestEffort, spec: &burstable {<<: *spec, containers: [*modest]}}
  - &byDeadline
    scope: NotTerminating
    opposite: Terminating
    spec: *burstable
    used: {pods: "1", requests.cpu: 100m, requests.memory: 100Mi, limits.cpu: 200m, limits.memory: 200Mi}
    zero: {pods: "0", requests.cpu: "0", requests.memory: "0", limits.cpu: "0", limits.memory: "0"}
  - {<<: *byDeadline, scope: Terminating, opposite: NotTerminating, spec: {<<: *burstable, activeDeadlineSeconds: 3600}}
  steps:
  - send: POST $core/resourcequotas
    body: {metadata: {name: opposite}, spec: {hard: $used, scopes: [$opposite]}}
  - until: GET $core/resourcequotas/opposite
    has: &empty {status: {hard: $used, used: $zero}}
  - send: POST $core/resourcequotas
    body: {metadata: *web, spec: {hard: $zero, scopes: [$scope]}}
  - until: POST $core/pods?dryRun=All
    body: {metadata: *web, spec: $spec}
    <<: *exceeded
  - send: PATCH $core/resourcequotas/web
    body: {spec: {hard: $used}}
  - until: POST $core/pods
    body: {metadata: *web, spec: $spec}
  - until: GET $core/resourcequotas/web
    has: {status: {used: $used}}
  - send: GET $core/resourcequotas/opposite
    has: *empty
  - send: DELETE $core/pods/web
  - until: GET $core/resourcequotas/web
    has: *empty

# A last run in the past makes a CronJob due at once, so the scenario does not wait for the clock.
- name: a-suspended-cron-job-starts-no-job
  steps:
  - send: POST /apis/batch/v1/namespaces/$namespace/cronjobs
    body:
      metadata: {name: suspended}
      spec: &yearly {schedule: "@yearly", suspend: true, jobTemplate: {spec: {template: {spec: {<<: *spec, restartPolicy: Never}}}}}
  - send: PATCH /apis/batch/v1/namespaces/$namespace/cronjobs/suspended/status
    body: &overdue {status: {lastScheduleTime: "2020-06-01T00:00:00Z"}}
  - send: POST /apis/batch/v1/namespaces/$namespace/cronjobs
    body: {metadata: {name: resumed}, spec: *yearly}
  - send: PATCH /apis/batch/v1/namespaces/$namespace/cronjobs/resumed/status
    body: *overdue
  - send: PATCH /apis/batch/v1/namespaces/$namespace/cronjobs/resumed
    body: {spec: {suspend: false}}
  - until: GET /apis/batch/v1/namespaces/$namespace/jobs
    has: {items: [{metadata: {ownerReferences: [{name: resumed}]}}]}
    count: 1
  - send: PATCH /apis/batch/v1/namespaces/$namespace/cronjobs/suspended
    body: {spec: {suspend: false}}
  - until: GET /apis/batch/v1/namespaces/$namespace/jobs
    has: {items: [{metadata: {ownerReferences: [{name: suspended}]}}]}

- name: a-replication-controller-reports-a-full-quota
  steps:
  - send: POST $core/resourcequotas
    body: {metadata: *web, spec: {hard: {pods: "0"}}}
  - until: POST $core/pods?dryRun=All
    body: {metadata: *web, spec: *spec}
    <<: *exceeded
  - send: POST $core/replicationcontrollers
    body: {metadata: *web, spec: {replicas: 2, template: *template}}
  - until: GET $core/replicationcontrollers/web
    has: {status: {conditions: [{type: ReplicaFailure, status: "True", reason: FailedCreate}]}}
  - send: PATCH $core/replicationcontrollers/web
    body: {spec: {replicas: 0}}
  - until: GET $core/replicationcontrollers/web
    has: {status: {conditions: []}}
