apiVersion: v1
kind: List
items:
- apiVersion: rbac.authorization.k8s.io/v1
  kind: Role
  metadata: {name: seed}
  rules: [&rule {apiGroups: [""], resources: [pods], resourceNames: [a], verbs: [get]}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: seed}
  rules: [*rule, {nonResourceURLs: [/a], verbs: [get]}]
  aggregationRule: {clusterRoleSelectors: [{matchLabels: {a: b}}]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: seed}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: a}
  subjects: &subjects [{kind: User, name: a}, {kind: Group, name: a}, {kind: ServiceAccount, name: a, namespace: a}]
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: seed}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: a}
  subjects: *subjects
- {apiVersion: authentication.k8s.io/v1, kind: TokenReview, spec: {token: alicetoken}}
- {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
- apiVersion: authorization.k8s.io/v1
  kind: SubjectAccessReview
  spec:
    user: a
    groups: [b]
    extra: {c: [d]}
    resourceAttributes: &attributes
      namespace: default
      verb: list
      resource: pods
      fieldSelector: {requirements: [{key: spec.nodeName, operator: In, values: [a]}]}
      labelSelector: {rawSelector: a=b}
- {apiVersion: authorization.k8s.io/v1, kind: LocalSubjectAccessReview, spec: {user: a, resourceAttributes: *attributes}}
- {apiVersion: authorization.k8s.io/v1, kind: SelfSubjectAccessReview, spec: {nonResourceAttributes: {path: /a, verb: get}}}
- {apiVersion: authorization.k8s.io/v1, kind: SelfSubjectRulesReview, spec: {namespace: default}}
- apiVersion: certificates.k8s.io/v1
  kind: CertificateSigningRequest
  metadata: {name: seed}
  spec:
    signerName: example.com/a
    expirationSeconds: 3600
    usages: [client auth]
    request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlISk1IRUNBUUF3RHpFTk1Bc0dBMVVFQXd3RWMyVmxaREJaTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSApBMElBQk1EallPTVZZaDlvbDFOSmNCaTVOR0Y4YWViWDJkZ3pzTVVhYlNneENPemdCVk5OSTRIZ1NlME9vRC80CkppWmx5clNSRzNaU0J6VEhpcGo3R1F4dmR6cWdBREFLQmdncWhrak9QUVFEQWdOSUFEQkZBaUJaSTdYWkFtT3gKMG5OeFFpbUpySU02ekFZZmhKcUhlMzhrcisxaitZWXU5d0loQUtLc29uY2E4c05TL05MYnErSGdYeG5vUDRKWgpLZndldEhNT1pxSm96SEd1Ci0tLS0tRU5EIENFUlRJRklDQVRFIFJFUVVFU1QtLS0tLQo=
  status: {conditions: [{type: Failed, status: "True", reason: A}]}
- apiVersion: certificates.k8s.io/v1
  kind: PodCertificateRequest
  metadata: {name: seed}
  spec:
    signerName: example.com/a
    podName: a
    podUID: a
    serviceAccountName: a
    serviceAccountUID: a
    nodeName: a
    nodeUID: a
    maxExpirationSeconds: 7200
    stubPKCS10Request: MIG6MGICAQAwADBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABMDjYOMVYh9ol1NJcBi5NGF8aebX2dgzsMUabSgxCOzgBVNNI4HgSe0OoD/4JiZlyrSRG3ZSBzTHipj7GQxvdzqgADAKBggqhkjOPQQDAgNIADBFAiBy7s9Gc6MH1auRJ/DWoDTB3bsyxKNsKCQeynTIIQSqugIhAMRegoHB1o15/KEdtsIYfWMbi+UiN5/v8O1D90MG5Esh
- apiVersion: certificates.k8s.io/v1
  kind: ClusterTrustBundle
  metadata: {name: seed}
  spec:
    trustBundle: |
      -----BEGIN CERTIFICATE-----
      MIIBdTCCARugAwIBAgIUHT5eDX2H4dsP8saiHxzuG6PDOPgwCgYIKoZIzj0EAwIw
      DzENMAsGA1UEAwwEc2VlZDAgFw0yNjEyMjYxMjMyNTdaGA8yMTI2MTIwMjEyMzI1
      N1owDzENMAsGA1UEAwwEc2VlZDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABMDj
      YOMVYh9ol1NJcBi5NGF8aebX2dgzsMUabSgxCOzgBVNNI4HgSe0OoD/4JiZlyrSR
      G3ZSBzTHipj7GQxvdzqjUzBRMB0GA1UdDgQWBBSgWzSn2+v3zIbqgYUkSM8ANr+G
      9DAfBgNVHSMEGDAWgBSgWzSn2+v3zIbqgYUkSM8ANr+G9DAPBgNVHRMBAf8EBTAD
      AQH/MAoGCCqGSM49BAMCA0gAMEUCIDh39QeMhkvHIx12iVpSg0/uW2i3n2nkgTr0
      wxHZJTmVAiEAq4v3My2yWOgIR7rH62ZHInXVzCKYUAbjMH9WCkkFBWE=
      -----END CERTIFICATE-----
