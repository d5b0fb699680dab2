# Does the client survive a lost response? One create is stored, and its stream is then reset. A
# client that tries again meets AlreadyExists, or makes a second object if it uses generateName.
apiVersion: rehearsal.apiserver.test/v1alpha1
kind: Fault
metadata:
  name: lost-response
spec:
  times: 1
  afterCommit: true
  disconnect: {}
  rules:
    - subjects:
        # Replace this by the user or ServiceAccount of your client.
        - kind: User
          user:
            name: developer
      resourceRules:
        - verbs: [create]
          apiGroups: ["*"]
          resources: ["*"]
          namespaces: ["*"]
          clusterScope: true
