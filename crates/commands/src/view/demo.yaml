# The server of `apiserver apf view --demo`.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: demo}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:aggregate-to-view"}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:authenticated"}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: ci}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 20
    borrowingLimitPercent: 100
    limitResponse: {type: Queue, queuing: {queues: 32, handSize: 4, queueLengthLimit: 6}}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: ci}
spec:
  matchingPrecedence: 5000
  priorityLevelConfiguration: {name: ci}
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects: [{kind: ServiceAccount, serviceAccount: {namespace: ci, name: "*"}}]
      resourceRules: [{verbs: [list, watch], apiGroups: [""], resources: [pods], namespaces: ["*"], clusterScope: true}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: jail}
spec:
  type: Limited
  limited: {nominalConcurrencyShares: 1, borrowingLimitPercent: 0, limitResponse: {type: Reject}}
---
# Without the verb watch, so that lint has something to find.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: jail}
spec:
  matchingPrecedence: 50
  priorityLevelConfiguration: {name: jail}
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects: [{kind: User, user: {name: runaway-script}}]
      resourceRules: [{verbs: [list], apiGroups: [""], resources: [pods], namespaces: ["*"], clusterScope: true}]
---
apiVersion: rehearsal.apiserver.test/v1alpha1
kind: Fault
metadata: {name: slow-lists}
spec:
  delay: 700ms
  rules:
    - subjects: [{kind: Group, group: {name: "system:authenticated"}}]
      resourceRules: [{verbs: [list], apiGroups: [""], resources: [pods], clusterScope: true}]
