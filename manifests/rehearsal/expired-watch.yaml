# Does the client survive a 410? One watch, open already or the next, ends with "too old resource
# version". The client must list again, and notice what changed or was deleted meanwhile.
apiVersion: rehearsal.apiserver.test/v1alpha1
kind: Fault
metadata:
  name: expired-watch
spec:
  times: 1
  watch:
    end: Expired
  rules:
    - subjects:
        # Replace this by the user or ServiceAccount of your client.
        - kind: User
          user:
            name: developer
      resourceRules:
        - verbs: [watch]
          apiGroups: ["*"]
          resources: ["*"]
          namespaces: ["*"]
          clusterScope: true
