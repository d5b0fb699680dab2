# What the tests of `run PROGRAM connections` connect to.
apiVersion: v1
kind: Namespace
metadata: {name: connections}
---
# May get and watch pods, but not their subresources.
apiVersion: v1
kind: ServiceAccount
metadata: {name: reader, namespace: connections}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: reader, namespace: connections}
rules: [{apiGroups: [""], resources: [pods], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: reader, namespace: connections}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}
subjects: [{kind: ServiceAccount, name: reader, namespace: connections}]
---
apiVersion: v1
kind: Pod
metadata: {name: target, namespace: connections}
spec:
  serviceAccountName: reader
  automountServiceAccountToken: false
  initContainers:
    - name: ended
      image: local/busybox:1
      command: [printf, 'one\ntwo\nthree\n']
  containers:
    # Answers each line of its input. Port 7000 echoes, and 7001 is closed.
    - name: main
      image: local/busybox:1
      stdin: true
      command: [sh, -c, 'echo started; nc -ll -p 7000 -e cat & while read -r line; do echo "got $line"; done']
      readinessProbe: {tcpSocket: {port: 7000}, timeoutSeconds: 60, periodSeconds: 2}
