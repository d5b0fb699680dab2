# A level of its own for one controller.
#
# An operator that keeps your databases alive shares `workload-low` with every other service
# account. When some job in the cluster runs wild, the operator's requests wait in the same queues.
# Here it gets seats of its own, which nobody else can use up.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: database-operator
spec:
  type: Limited
  limited:
    # A share, not a number of seats. What it comes to is in /metrics, as
    # `apiserver_flowcontrol_nominal_limit_seats`.
    nominalConcurrencyShares: 20
    # Half of the seats may be lent to others while the operator is idle; it may itself borrow as
    # many again as it has when it is busy.
    lendablePercent: 50
    borrowingLimitPercent: 100
    limitResponse:
      type: Queue
      queuing:
        # One flow only (there is no distinguisher below), so one hand of queues is enough.
        queues: 4
        handSize: 4
        queueLengthLimit: 100
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: database-operator
spec:
  # Smaller numbers are looked at first. The built-in `service-accounts` has 9000, so anything below
  # that wins.
  matchingPrecedence: 1000
  priorityLevelConfiguration:
    name: database-operator
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            namespace: databases
            name: operator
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
---
# Its lease must not wait behind its own work, or it loses the leadership when it is busiest.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: database-operator-leases
spec:
  matchingPrecedence: 200
  priorityLevelConfiguration:
    name: leader-election
  distinguisherMethod:
    type: ByUser
  rules:
    - subjects:
        - kind: ServiceAccount
          serviceAccount:
            namespace: databases
            name: operator
      resourceRules:
        - verbs: ["get", "create", "update"]
          apiGroups: ["coordination.k8s.io"]
          resources: ["leases"]
          namespaces: ["databases"]
