# Does the client survive 429s? Twenty in a row outlast the retries of every common client library,
# so the error reaches your code, which must try again later and lose no work.
apiVersion: rehearsal.apiserver.test/v1alpha1
kind: Fault
metadata:
  name: too-many-requests
spec:
  times: 20
  respond:
    code: 429
    # With 1 or more, status.requests shows whether the client waits as it is told.
    retryAfterSeconds: 0
  rules:
    - subjects:
        # Replace this by the user or ServiceAccount of your client.
        - kind: User
          user:
            name: developer
      resourceRules:
        - verbs: [get, list, create, update, patch, delete]
          apiGroups: ["*"]
          resources: ["*"]
          namespaces: ["*"]
          clusterScope: true
