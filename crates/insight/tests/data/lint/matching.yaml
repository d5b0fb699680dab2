# Each FlowSchema is named after the rule that it breaks.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: shadowed-and-wide-exempt}
spec:
  matchingPrecedence: 950
  priorityLevelConfiguration: {name: exempt}
  rules:
    - subjects: [{kind: ServiceAccount, serviceAccount: {namespace: kube-system, name: scaler}}]
      resourceRules:
        - {verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}
      nonResourceRules: [{verbs: ["*"], nonResourceURLs: ["*"]}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: shadowed-rule}
spec:
  matchingPrecedence: 600
  priorityLevelConfiguration: {name: catch-all}
  rules:
    - subjects: [{kind: Group, group: {name: edge}}]
      nonResourceRules: [{verbs: [get], nonResourceURLs: [/metrics]}]
    - subjects: [{kind: Group, group: {name: edge}}]
      nonResourceRules: [{verbs: [get], nonResourceURLs: [/healthz/*, /readyz]}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: dangling}
spec:
  priorityLevelConfiguration: {name: workload-medium}
  rules:
    - subjects: [{kind: User, user: {name: importer}}]
      resourceRules: [{verbs: [create], apiGroups: [batch], resources: [jobs], namespaces: [etl]}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: never-matches}
spec:
  priorityLevelConfiguration: {name: catch-all}
  rules:
    - subjects: [{kind: User, user: {name: reporter}}]
      resourceRules:
        - verbs: [get]
          apiGroups:
            - batch
            - apps/v1
          resources: [deployments]
          namespaces: ["*"]
        - {verbs: [update], apiGroups: [""], resources: [pods/*], namespaces: ["*"]}
        - {verbs: [delete], apiGroups: [""], resources: [Pod], namespaces: ["*"]}
        - {verbs: [create], apiGroups: [""], resources: [pods/exec], namespaces: ["*"]}
        - {verbs: [get], apiGroups: [""], resources: [namespaces], clusterScope: true}
      nonResourceRules: [{verbs: [list], nonResourceURLs: [/version]}]
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: scope-gap-and-list-without-watch}
spec:
  matchingPrecedence: 7000
  priorityLevelConfiguration: {name: catch-all}
  rules:
    - subjects: [{kind: ServiceAccount, serviceAccount: {namespace: ci, name: bot}}]
      resourceRules:
        - {verbs: [list], apiGroups: [""], resources: [secrets], namespaces: ["*"]}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: tie}
spec:
  matchingPrecedence: 9000
  priorityLevelConfiguration: {name: catch-all}
  rules:
    - subjects: [{kind: Group, group: {name: "system:authenticated"}}]
      resourceRules:
        - {verbs: [get], apiGroups: [reports.example.com], resources: ["*"], clusterScope: true}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: leases-in-bulk-and-discovery-gap-and-one-flow}
spec:
  priorityLevelConfiguration: {name: workload-high}
  rules:
    - subjects: [{kind: ServiceAccount, serviceAccount: {namespace: mail, name: operator}}]
      resourceRules:
        - {verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}
