# A jail: a client that misbehaves gets very few seats, and what is beyond them is turned away.
#
# Use it in an incident, when revoking the client's credentials would do more harm than slowing it
# down. `Reject` answers at once with 429 and Retry-After instead of queueing; polite clients back
# off by themselves.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: jail
spec:
  type: Limited
  limited:
    # The smallest share still gives a seat. With 0, and nothing to borrow, there are none: a level
    # that rejects then serves one request at a time, and one that queues serves none.
    nominalConcurrencyShares: 1
    # Nothing may be borrowed, however idle the rest of the server is.
    borrowingLimitPercent: 0
    limitResponse:
      type: Reject
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: jail
spec:
  # Only `exempt` and `probes` come earlier, so this also overrides leader election, nodes and controllers.
  matchingPrecedence: 50
  priorityLevelConfiguration:
    name: jail
  rules:
    - subjects:
        # Replace these by the offender. The user name stands in the audit log, and in
        # `kubectl get --raw /debug/api_priority_and_fairness/dump_requests`.
        - kind: User
          user:
            name: runaway-script
        - kind: ServiceAccount
          serviceAccount:
            namespace: sandbox
            name: "*"
      # Expensive reads and all writes. Reads of single objects go on to the schemas below.
      # `apiserver apf lint` notes that lease renewals are among the writes: a jailed controller may
      # lose its leadership, which is meant.
      resourceRules:
        - verbs: ["list", "watch", "create", "update", "patch", "delete", "deletecollection"]
          apiGroups: ["*"]
          resources: ["*"]
          namespaces: ["*"]
          clusterScope: true
