apiVersion: v1
kind: ServiceAccount
metadata: {name: shop-controller-manager}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: shop-controller-manager}
rules:
- {apiGroups: [example.com], resources: [orders], verbs: [list]}
- {apiGroups: [""], resources: [configmaps], verbs: [get, create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: shop-controller-manager}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: shop-controller-manager}
subjects: [{kind: ServiceAccount, name: shop-controller-manager, namespace: shop-system}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop-controller-manager}
spec:
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      serviceAccountName: shop-controller-manager
      containers:
      - name: manager
        image: example.com/shop:1
        env: [{name: WEBHOOK_PORT, value: "9443"}]
        volumeMounts: [{name: webhook, mountPath: /tls}, {name: metrics, mountPath: /metrics}]
      volumes:
      - {name: webhook, secret: {secretName: webhook-server-cert}}
      - {name: metrics, secret: {secretName: metrics-server-cert, items: [{key: ca.crt, path: ca.crt}]}}
---
apiVersion: v1
kind: Service
metadata: {name: shop-webhook-service}
spec:
  selector: {app: shop}
  ports: [{port: 443, targetPort: 9443}]
