# Fairness between namespaces, for the workloads of one shared team account.
#
# All pipelines of the data platform use accounts of the group `data-platform`. With the built-in
# configuration one namespace with ten thousand pods starves the pipelines in the others. Told apart by
# namespace, each gets its own hand of queues.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: data-platform
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 20
    # Most of it may be lent: batch work can wait. With all of it lent, the first requests after a
    # pause would wait up to ten seconds for a seat.
    lendablePercent: 90
    limitResponse:
      type: Queue
      queuing:
        # The more queues, the less likely a small namespace shares all of its hand with a noisy one.
        # With 128 queues and hands of 6, one noisy flow all but never blocks another one.
        queues: 128
        handSize: 6
        queueLengthLimit: 50
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: data-platform
spec:
  matchingPrecedence: 5000
  priorityLevelConfiguration:
    name: data-platform
  distinguisherMethod:
    # Each namespace is a flow. Requests without a namespace are one flow together.
    type: ByNamespace
  rules:
    - subjects:
        - kind: Group
          group:
            name: data-platform
      resourceRules:
        - verbs: ["*"]
          apiGroups: ["*"]
          resources: ["*"]
          namespaces: ["*"]
          clusterScope: true
      nonResourceRules:
        # Discovery, which every client starts with.
        - verbs: ["get"]
          nonResourceURLs: ["/api", "/api/*", "/apis", "/apis/*", "/openapi/*", "/version"]
