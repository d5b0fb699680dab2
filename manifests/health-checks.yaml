# Health checks, flow control's dumps and metrics get through an overload, for those who are on call.
#
# The built-in schema `probes` already lets everybody ask /healthz, /livez, /readyz and the single
# checks below them without waiting. The dumps say who overloads the server, and monitoring should
# not be in `system:masters` to get at them. Any schema may point to the built-in `exempt` level; what
# never waits must be cheap, so this one names one path, and a group.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: monitoring-dumps
spec:
  matchingPrecedence: 20
  priorityLevelConfiguration:
    name: exempt
  rules:
    - subjects:
        - kind: Group
          group:
            name: monitoring
      nonResourceRules:
        - verbs: ["get"]
          nonResourceURLs:
            - /debug/api_priority_and_fairness/*
---
# Scraping /metrics takes time and memory, so it is not exempt but has a few seats of its own.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata:
  name: monitoring
spec:
  type: Limited
  limited:
    nominalConcurrencyShares: 5
    lendablePercent: 0
    limitResponse:
      type: Queue
      queuing:
        queues: 4
        handSize: 2
        queueLengthLimit: 20
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: monitoring-metrics
spec:
  matchingPrecedence: 300
  priorityLevelConfiguration:
    name: monitoring
  distinguisherMethod:
    type: ByUser
  rules:
    - subjects:
        - kind: Group
          group:
            name: monitoring
      nonResourceRules:
        - verbs: ["get"]
          nonResourceURLs:
            - /metrics
            - /metrics/*
