# Rules that show only between two features: a subresource and a webhook, a quota and a scope, a node and a reference.
- name: scale-and-webhook
  collection: /apis/apps/v1/namespaces/$ns/replicasets
  seed:
    apiVersion: apps/v1
    kind: ReplicaSet
    metadata: {name: a}
    spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {containers: [&container {name: c, image: i}]}}}
  setup:
  - POST /apis/admissionregistration.k8s.io/v1/(validating|mutating)webhookconfigurations settle:
      metadata: {name: $ns}
      webhooks:
      - name: a.example.com
        admissionReviewVersions: [v1]
        sideEffects: None
        clientConfig: {url: $converter, caBundle: $caBundle}
        namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $ns}}
        rules: [{apiGroups: [apps], apiVersions: [v1], operations: ["*"], resources: [{any: ["*/*", "*/*", "*/scale", replicasets]}]}]
  - &create
    POST $collection seed: {}
  steps:
  - MERGE $object(|/scale|/status): {spec: &replicas {replicas: {any: [0, 2, 5]}}, status: {any: [absent, *replicas]}}
  - (PUT|APPLY) $object/scale?fieldManager=a:
      {apiVersion: autoscaling/v1, kind: Scale, metadata: {name: a}, spec: *replicas, status: {any: [absent, *replicas]}}
  - JSON $object/scale: [{op: {any: [add, test]}, path: /spec/replicas, value: {any: [1, 5]}}]

- name: pod-subresource-metadata
  collection: $core/pods
  seed: &pod {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {nodeName: $ns, containers: [*container]}}
  setup:
  - &account
    POST $core/serviceaccounts: {metadata: {name: default}, automountServiceAccountToken: false}
  - *create
  steps:
  - (MERGE|STRATEGIC|UPDATE) $object/(status|status|resize|ephemeralcontainers):
      metadata: &metadata
        any: [{uid: other}, {uid: "${uid}"}, {resourceVersion: "1"}, {labels: {a: b}}, {finalizers: {any: [null, [hold], [example.com/hold]]}}]
      status: {observedGeneration: {any: [absent, null, 1]}}

- name: namespace-subresource-metadata
  collection: /api/v1/namespaces
  seed: {apiVersion: v1, kind: Namespace, metadata: {name: $ns-a}}
  setup: [*create]
  steps:
  - (UPDATE $object/finalize|UPDATE $object/status|MERGE $object/status): {metadata: *metadata}

- name: pod-quota-scopes
  collection: $core/resourcequotas
  seed:
    metadata: {name: a}
    spec:
      hard: &pods {pods: "3", requests.memory: 2Gi}
      scopeSelector:
        matchExpressions:
        - any:
          - {scopeName: {any: [NotBestEffort, Terminating, CrossNamespacePodAffinity, PriorityClass]}, operator: Exists}
          - {scopeName: PriorityClass, operator: {any: [In, NotIn]}, values: [system-node-critical]}
          - {scopeName: PriorityClass, operator: DoesNotExist}
  onlyOwnSteps: true
  setup:
  - *account
  - *create
  - MERGE $object/status settle: {status: {hard: *pods, used: {pods: "0", requests.memory: "0"}}}
  steps:
  - POST $core/pods settle:
      metadata: {name: {any: [a, b, c, d, e, f]}}
      spec:
        containers: [{<<: *container, resources: &memory {any: [absent, {requests: {memory: {any: [64Mi, 1.1Gi]}}}]}}]
        initContainers: {any: [absent, [{name: i, image: i, restartPolicy: {any: [absent, Always]}, resources: *memory}]]}
        resources: *memory
        activeDeadlineSeconds: {any: [absent, 9]}
        priorityClassName: {any: [absent, system-node-critical]}
        affinity:
          any: [absent, {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: a, namespaceSelector: {any: [absent, {}]}}]}}]

- name: claim-quota-scopes
  collection: $core/resourcequotas
  seed:
    metadata: {name: a}
    spec:
      hard: &claims {persistentvolumeclaims: "2", requests.storage: 3Gi}
      scopeSelector:
        matchExpressions:
        - any:
          - {scopeName: VolumeAttributesClass, operator: {any: [Exists, DoesNotExist]}}
          - {scopeName: VolumeAttributesClass, operator: {any: [In, NotIn]}, values: [gold]}
  onlyOwnSteps: true
  setup:
  - *create
  - MERGE $object/status settle: {status: {hard: *claims, used: {persistentvolumeclaims: "0", requests.storage: "0"}}}
  - &claim
    POST $core/persistentvolumeclaims settle:
      metadata: {name: {any: [a, a, b, c]}}
      spec:
        accessModes: [ReadWriteOnce]
        volumeAttributesClassName: &class {any: [absent, gold, silver]}
        resources: {requests: {storage: {any: [1Gi, 1.1Gi, 2G]}}}
  steps:
  - *claim
  - MERGE $core/persistentvolumeclaims/a/status: {status: {phase: Bound}}
  - MERGE $core/persistentvolumeclaims/a settle: {spec: {volumeAttributesClassName: *class}}

- name: pod-level-limits
  collection: $core/pods
  seed: {<<: *pod, spec: {resources: {requests: {memory: 1Gi}, limits: {memory: {any: [absent, 2Gi, 3Gi]}}}, containers: [*container]}}
  setup:
  - *account
  - POST $core/limitranges settle:
      metadata: {name: a}
      spec: {limits: [{any: [{type: Pod, maxLimitRequestRatio: {memory: "2"}}, {type: Pod, max: {memory: 2Gi}}, {type: Container, default: {cpu: "1"}}]}]}
  - *create
  steps:
  - STRATEGIC $object: {spec: {containers: [{name: c, image: {any: [i, j]}}]}}

- name: node-references
  collection: $core/pods
  seed:
    <<: *pod
    spec: &referring
      nodeName: {any: [$ns, $ns, $ns, other]}
      containers: [*container]
      volumes:
      - any:
        - {name: v, csi: {driver: example.com}}
        - {name: v, azureFile: {secretName: a, shareName: a}}
        - {name: v, glusterfs: {endpoints: a, path: a}}
        - {name: v, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}
        - {name: v, projected: {sources: [{any: [{downwardAPI: {}}, {serviceAccountToken: {path: t, audience: a}}]}]}}
  onlyOwnSteps: true
  setup:
  - *account
  - *create
  - POST /api/v1/nodes: {metadata: {name: $ns}}
  # Not cluster-admin, who may request any audience.
  - POST /apis/rbac.authorization.k8s.io/v1/namespaces/$ns/roles:
      {metadata: {name: a}, rules: [{apiGroups: [""], resources: ["*"], verbs: [create, patch]}]}
  - POST /apis/rbac.authorization.k8s.io/v1/namespaces/$ns/rolebindings settle:
      {metadata: {name: a}, roleRef: {kind: Role, name: a}, subjects: [{kind: User, name: "system:node:$ns"}]}
  steps:
  - POST $core/serviceaccounts/default/token as-node:
      spec: {audiences: {any: [absent, [a], [b], [a, b]]}, boundObjectRef: {apiVersion: v1, kind: Pod, name: a, uid: "${uid}"}}
  - POST $collection?dryRun=All as-node: {metadata: {name: b, annotations: {kubernetes.io/config.mirror: a}}, spec: *referring}
  - STRATEGIC $object/status as-node: {metadata: *metadata, status: {phase: Running}}

- name: conversion-nulls
  collection: /apis/$ns.example.com/(v1|v2)/namespaces/$ns/lamps
  seed: {metadata: {name: a}}
  onlyOwnSteps: true
  setup:
  - POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions settle:
      metadata: {name: lamps.$ns.example.com}
      spec:
        group: $ns.example.com
        scope: Namespaced
        names: {kind: Lamp, plural: lamps}
        conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {url: $converter, caBundle: $caBundle}}}
        versions:
        - &v1
          name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec: {type: object, properties: {shade: {type: string, nullable: {any: [absent, true]}, default: {any: [absent, silk]}}}}
        - {<<: *v1, name: v2, storage: false}
  - APPLY /apis/$ns.example.com/v1/namespaces/$ns/lamps/a?fieldManager=a: {apiVersion: $ns.example.com/v1, kind: Lamp, spec: {shade: ""}}
  steps:
  - UPDATE $object: {}
  - MERGE /apis/$ns.example.com/(v1|v2)/namespaces/$ns/lamps/a: {spec: {shade: {any: [absent, null, "", paper]}}}
