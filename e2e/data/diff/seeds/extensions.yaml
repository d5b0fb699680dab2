# These are stored, so no rule may match a resource that exists and no APIService may name a Service.
apiVersion: v1
kind: List
items:
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingWebhookConfiguration
  metadata: {name: seed}
  webhooks:
  - &webhook
    name: a.example.com
    sideEffects: None
    admissionReviewVersions: [v1]
    timeoutSeconds: 5
    clientConfig: {service: {namespace: absent, name: absent, path: /a, port: 443}}
    rules: &rules [{apiGroups: [absent.example.com], apiVersions: [v1], operations: [CREATE], resources: [things], scope: "*"}]
    objectSelector: {matchLabels: {a: b}}
    matchConditions: &conditions [{name: a, expression: "object.metadata.name == 'a'"}]
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingWebhookConfiguration
  metadata: {name: seed}
  webhooks: [{<<: *webhook, reinvocationPolicy: IfNeeded, clientConfig: {url: "https://webhook.invalid/a"}}]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata: {name: seed}
  spec:
    paramKind: {apiVersion: v1, kind: ConfigMap}
    matchConstraints: {resourceRules: *rules, excludeResourceRules: *rules}
    matchConditions: *conditions
    variables: [{name: a, expression: "1 + 1"}]
    validations: [{expression: "variables.a > 1", message: text, messageExpression: "'text'", reason: Invalid}]
    auditAnnotations: [{key: a, valueExpression: "'text'"}]
  status: {typeChecking: {expressionWarnings: [{fieldRef: "spec.validations[0].expression", warning: text}]}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata: {name: seed}
  spec:
    policyName: absent
    validationActions: [Deny, Audit]
    paramRef: {name: a, namespace: a, parameterNotFoundAction: Deny}
    matchResources: {resourceRules: *rules}
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicy
  metadata: {name: seed}
  spec:
    matchConstraints: {resourceRules: *rules}
    reinvocationPolicy: Never
    mutations:
    - {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{}"}}
    - {patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'remove', path: '/a'}]"}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingAdmissionPolicyBinding
  metadata: {name: seed}
  spec: {policyName: absent, matchResources: {resourceRules: *rules}}
- apiVersion: apiregistration.k8s.io/v1
  kind: APIService
  metadata: {name: v1.seed.example.com}
  spec: {group: seed.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 10}
- &crd
  apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: gadgets.diff.example.com}
  spec:
    group: diff.example.com
    scope: Namespaced
    names: {kind: Gadget, plural: gadgets}
    versions: &versions
    - name: v1
      served: true
      storage: true
      subresources:
        status: {}
        scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas}
      additionalPrinterColumns: [{name: Mode, type: string, jsonPath: .spec.mode}]
      selectableFields: [{jsonPath: .spec.mode}]
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              required: [mode]
              x-kubernetes-validations:
              - {rule: "self.replicas <= self.limit", message: too many, fieldPath: .replicas, reason: FieldValueForbidden}
              properties:
                mode: {type: string, enum: [Fast, Slow]}
                replicas: {type: integer, format: int32, minimum: 0, default: 1}
                limit: {type: integer, maximum: 100, default: 10}
                ratio: {type: number, multipleOf: 0.5, minimum: 0, exclusiveMinimum: true, nullable: true}
                id:
                  type: string
                  maxLength: 10
                  pattern: "^[a-z]+$"
                  x-kubernetes-validations: [{rule: self == oldSelf, messageExpression: "'was ' + oldSelf"}]
                port: {x-kubernetes-int-or-string: true, anyOf: [{type: integer}, {type: string}]}
                since: {type: string, format: date-time}
                period: {type: string, format: duration}
                address: {type: string, format: ipv4}
                network: {type: string, format: cidr}
                host: {type: string, format: hostname}
                data: {type: string, format: byte}
                tags: {type: array, maxItems: 3, x-kubernetes-list-type: set, items: {type: string, minLength: 1}}
                labels: {type: object, maxProperties: 2, additionalProperties: {type: string}}
                free: {type: object, x-kubernetes-preserve-unknown-fields: true}
                object: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
                parts:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  items:
                    type: object
                    required: [name]
                    oneOf: [{required: [a]}, {required: [b]}]
                    properties: {name: {type: string}, a: {type: boolean}, b: {type: integer}}
            status:
              type: object
              properties: {replicas: {type: integer}, phase: {type: string, enum: [New, Ready]}}
# The CRD above is installed for the Gadget below; this one is mutated.
- <<: *crd
  metadata: {name: gizmos.seed.example.org}
  spec:
    group: seed.example.org
    scope: Cluster
    names: {kind: Gizmo, plural: gizmos, shortNames: [gz], categories: [all]}
    versions: *versions
- apiVersion: diff.example.com/v1
  kind: Gadget
  metadata: {name: seed}
  spec:
    mode: Fast
    replicas: 2
    ratio: 1.5
    id: abc
    port: http
    period: 1h
    address: 192.0.2.1
    network: 192.0.2.0/24
    host: example.com
    tags: [a, b]
    labels: {a: b}
    object: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}
    parts: [{name: a, a: true}, {name: b, b: 1}]
  status: {replicas: 1, phase: Ready}
