# The objects of every store. `e2e/tests/released.rs` relies on the Widget, the quota and the two Services.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: seven}
value: 7
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop}
spec:
  containers: [{name: web, image: nginx}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080, nodePort: 31999}]
---
apiVersion: v1
kind: Service
metadata: {name: exposed, namespace: shop}
spec:
  type: NodePort
  ports: [{port: 80, nodePort: 30080}]
---
apiVersion: v1
kind: Secret
metadata: {name: binary, namespace: shop}
data: {bin: AP/+IGJpbmFyeQ==}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: finalizing, namespace: shop, finalizers: [example.com/hold]}
data: {size: groß}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: deleted, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: web}]
---
apiVersion: example.com/v1
kind: Widget
metadata: {name: one, namespace: shop}
spec: {size: 3}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: shoppers, namespace: shop}
subjects: [{kind: Group, name: shoppers}]
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: widgets}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: PriorityLevelConfiguration
metadata: {name: jail}
spec:
  type: Limited
  limited: {nominalConcurrencyShares: 1, borrowingLimitPercent: 0, limitResponse: {type: Reject}}
---
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: jail}
spec:
  priorityLevelConfiguration: {name: jail}
  matchingPrecedence: 50
  rules:
  - subjects:
    - {kind: User, user: {name: runaway-script}}
    - {kind: ServiceAccount, serviceAccount: {namespace: sandbox, name: "*"}}
    resourceRules: [{verbs: [list, watch], apiGroups: ["*"], resources: ["*"], clusterScope: true, namespaces: ["*"]}]
---
apiVersion: v1
kind: LimitRange
metadata: {name: defaults, namespace: shop}
spec:
  limits: [{type: Container, default: {cpu: "1"}}]
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: few, namespace: shop}
spec:
  hard: {services: "3"}
