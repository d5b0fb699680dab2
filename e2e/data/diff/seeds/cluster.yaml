apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: ConfigMap, metadata: {name: seed}, data: {a: b}, binaryData: {c: YQ==}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: seed}, data: {a: b}, immutable: true}
- {apiVersion: v1, kind: Secret, metadata: {name: seed}, data: {a: YQ==}, stringData: {b: c}, immutable: true}
- {apiVersion: v1, kind: Secret, metadata: {name: seed}, type: kubernetes.io/tls, data: {tls.crt: YQ==, tls.key: YQ==}}
- {apiVersion: v1, kind: Secret, metadata: {name: seed}, type: kubernetes.io/dockerconfigjson, data: {.dockerconfigjson: e30=}}
- {apiVersion: v1, kind: Secret, metadata: {name: seed}, type: kubernetes.io/basic-auth, data: {username: YQ==}}
- {apiVersion: v1, kind: Secret, metadata: {name: seed}, type: kubernetes.io/ssh-auth, data: {ssh-privatekey: YQ==}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: seed}, secrets: [{name: a}], imagePullSecrets: [{name: a}]}
- apiVersion: v1
  kind: Namespace
  metadata: {name: seed, labels: {pod-security.kubernetes.io/warn: baseline}}
  spec: {finalizers: [example.com/hold]}
  status: {phase: Active, conditions: [{type: A, status: "True"}]}
- apiVersion: v1
  kind: Node
  metadata: {name: seed}
  spec:
    podCIDR: 192.0.2.0/24
    podCIDRs: [192.0.2.0/24, "2001:db8::/64"]
    providerID: example://a
    taints: [{key: a, value: b, effect: NoSchedule}]
  status:
    capacity: {cpu: "2", memory: 1Gi, pods: "10"}
    addresses: [{type: InternalIP, address: 192.0.2.1}]
    conditions: [{type: Ready, status: "True"}]
    config: {active: {configMap: {namespace: a, name: a, uid: a, resourceVersion: "1", kubeletConfigKey: a}}}
- apiVersion: v1
  kind: LimitRange
  metadata: {name: seed}
  spec:
    limits:
    - {type: Container, min: {cpu: 100m}, max: {cpu: "2"}, default: {cpu: "1"}, defaultRequest: {cpu: 500m}, maxLimitRequestRatio: {cpu: "4"}}
    - {type: Pod, max: {memory: 1Gi}}
    - {type: PersistentVolumeClaim, min: {storage: 1Gi}}
- apiVersion: v1
  kind: ResourceQuota
  metadata: {name: seed}
  spec:
    hard: {pods: "10", requests.cpu: "2"}
    scopes: [NotTerminating]
    scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [a]}]}
  status: {hard: {pods: "10"}, used: {pods: "1"}}
- apiVersion: v1
  kind: Event
  metadata: {name: seed}
  involvedObject: &pod {kind: Pod, name: a, namespace: default}
  reason: Started
  type: Normal
  count: 1
  source: {component: a}
  firstTimestamp: "2020-01-02T03:04:05Z"
- apiVersion: v1
  kind: Event
  metadata: {name: seed}
  involvedObject: *pod
  eventTime: &micro "2020-01-02T03:04:05.000000Z"
  reportingComponent: example.com/a
  reportingInstance: a
  action: Start
  reason: Started
- apiVersion: events.k8s.io/v1
  kind: Event
  metadata: {name: seed}
  regarding: *pod
  eventTime: *micro
  series: {count: 2, lastObservedTime: *micro}
  reportingController: example.com/a
  reportingInstance: a
  action: Start
  reason: Started
  type: Normal
- apiVersion: coordination.k8s.io/v1
  kind: Lease
  metadata: {name: seed}
  spec: {holderIdentity: a, leaseDurationSeconds: 15, leaseTransitions: 1, renewTime: *micro}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: seed}, value: 10, preemptionPolicy: Never}
- apiVersion: node.k8s.io/v1
  kind: RuntimeClass
  metadata: {name: seed}
  handler: a
  overhead: {podFixed: {cpu: 100m}}
  scheduling: {nodeSelector: {a: b}, tolerations: [{key: a, operator: Exists}]}
- apiVersion: flowcontrol.apiserver.k8s.io/v1
  kind: FlowSchema
  metadata: {name: seed}
  spec:
    matchingPrecedence: 500
    priorityLevelConfiguration: {name: global-default}
    distinguisherMethod: {type: ByUser}
    rules:
    - subjects:
      - {kind: User, user: {name: a}}
      - {kind: Group, group: {name: a}}
      - {kind: ServiceAccount, serviceAccount: {name: a, namespace: a}}
      resourceRules: [{verbs: [get], apiGroups: [""], resources: [pods], namespaces: [a]}]
      nonResourceRules: [{verbs: [get], nonResourceURLs: [/a/*]}]
- apiVersion: flowcontrol.apiserver.k8s.io/v1
  kind: PriorityLevelConfiguration
  metadata: {name: seed}
  spec:
    type: Limited
    limited:
      nominalConcurrencyShares: 5
      lendablePercent: 10
      limitResponse: {type: Queue, queuing: {queues: 8, handSize: 2, queueLengthLimit: 10}}
- apiVersion: storagemigration.k8s.io/v1
  kind: StorageVersionMigration
  metadata: {name: seed}
  spec: {resource: {group: apps, resource: deployments}}
