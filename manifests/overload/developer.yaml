# For docs/apf/fixing-429s.md: the user developer gets three seats and no queue, and each of its lists
# of pods takes half a second. The server needs --enable-rehearsal.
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
  rules:
  - subjects: [{kind: User, user: {name: developer}}]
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
  delay: 500ms
