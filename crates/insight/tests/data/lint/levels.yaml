# Each level is named after the rule that it breaks.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: cap-borrows}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 5
    limitResponse: {type: Reject}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: starved-and-dilution-and-unused-level}
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 50
    lendablePercent: 100
    limitResponse: {type: Queue, queuing: {queues: 8, handSize: 2, queueLengthLimit: 10}}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: crawler}
spec:
  priorityLevelConfiguration: {name: cap-borrows}
  rules:
    - subjects: [{kind: User, user: {name: crawler}}]
      nonResourceRules: [{verbs: [get], nonResourceURLs: [/openapi/*]}]
