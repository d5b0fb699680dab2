# For docs/apf/observing.md: developer's lists of pods go to a level without seats, in which only one
# of them can wait.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: tiny}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 0
    borrowingLimitPercent: 0
    limitResponse:
      type: Queue
      queuing: {queues: 2, handSize: 1, queueLengthLimit: 1}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: pod-lists}
spec:
  priorityLevelConfiguration: {name: tiny}
  distinguisherMethod: {type: ByUser}
  rules:
  - subjects: [{kind: User, user: {name: developer}}]
    resourceRules: [{verbs: [list], apiGroups: [""], resources: [pods], clusterScope: true}]
