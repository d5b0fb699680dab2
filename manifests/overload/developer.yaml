# For docs/apf/fixing-429s.md: the users developer and alice share three seats and no queue, and each
# of developer's lists of pods takes two seconds. The server needs --enable-rehearsal.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: narrow}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 1
    borrowingLimitPercent: 0
    limitResponse: {type: Reject}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: narrow}
spec:
  priorityLevelConfiguration: {name: narrow}
  distinguisherMethod: {type: ByUser}
  rules:
  - subjects: [{kind: User, user: {name: developer}}, {kind: User, user: {name: alice}}]
    resourceRules:
    - {verbs: [list, watch], apiGroups: [""], resources: [pods], namespaces: ["*"], clusterScope: true}
---
apiVersion: rehearsal.apiserver.test/v1alpha1
kind: Fault
metadata: {name: slow-lists}
spec:
  rules:
  - subjects: [{kind: User, user: {name: developer}}]
    resourceRules: [{verbs: [list], apiGroups: [""], resources: [pods], namespaces: ["*"]}]
  delay: 2s
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: alice}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}]
