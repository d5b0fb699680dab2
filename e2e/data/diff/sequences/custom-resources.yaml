# Objects are created by apply: kube-apiserver delays a POST by two seconds while its CRD is new.
- name: crd-versions
  collection: /apis/$ns.example.com/(v1|v2)/namespaces/$ns/lamps
  seed: {metadata: {name: a}}
  onlyOwnSteps: true
  setup:
  - POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions settle:
      metadata: {name: lamps.$ns.example.com}
      spec:
        <<: &lamps {group: $ns.example.com, scope: Namespaced, names: {kind: Lamp, plural: lamps}}
        conversion:
          any: [absent, absent, {strategy: Webhook, webhook: {conversionReviewVersions: [v1], clientConfig: {url: $converter, caBundle: $caBundle}}}]
        versions:
        - &v1
          name: v1
          served: true
          storage: true
          subresources: &status {status: {}}
          schema:
            openAPIV3Schema:
              type: object
              properties:
                status: &ready {type: object, properties: {ready: {type: boolean}}}
                spec: {type: object, properties: {colour: &text {type: string}, note: *text, watts: &watts {type: integer, default: {any: [absent, absent, 40, 60]}}}}
        - &v2
          name: v2
          served: true
          storage: false
          subresources: *status
          schema:
            openAPIV3Schema:
              type: object
              properties:
                status: *ready
                spec: {type: object, properties: {colour: *text, color: *text, shade: *text, watts: *watts}}
  - &apply
    APPLY /apis/$ns.example.com/v1/namespaces/$ns/lamps/a?fieldManager=(a|b)(|&force=true):
      {apiVersion: $ns.example.com/v1, kind: Lamp, spec: {colour: {any: [absent, red, blue]}, note: {any: [absent, absent, a]}}}
  steps: &life
  - *apply
  - APPLY /apis/$ns.example.com/v2/namespaces/$ns/lamps/a?fieldManager=(a|b)(|&force=true):
      {apiVersion: $ns.example.com/v2, kind: Lamp, spec: {any: [{}, {colour: red}, {color: blue}, {shade: silk}, {watts: 40}]}}
  - MERGE /apis/$ns.example.com/(v1|v2)/namespaces/$ns/lamps/a(||/status)?fieldManager=c:
      any: [{}, {spec: {any: [{colour: green}, {note: b}, {shade: paper}, {watts: null}]}}, {status: {ready: true}}, {metadata: {finalizers: {any: [null, [example.com/hold]]}}}]
  - (UPDATE|UPDATE|DELETE) $object: {}
  - MERGE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/lamps.$ns.example.com settle:
      spec:
        versions:
          any:
          - [*v1, *v2]
          - [*v1]
          - [{<<: *v1, storage: false, served: {any: [true, false]}}, &stored {<<: *v2, storage: true}]
          - [*stored]

- name: crd-migration
  collection: /apis/$ns.example.com/v2/namespaces/$ns/lamps
  seed: {metadata: {name: a}}
  onlyOwnSteps: true
  setup:
  - POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions settle: {metadata: {name: lamps.$ns.example.com}, spec: {<<: *lamps, versions: [*v1]}}
  - *apply
  - MERGE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/lamps.$ns.example.com settle: {spec: {versions: [{<<: *v1, storage: false}, *stored]}}
  - MERGE $object(||?dryRun=All): {}
  - MERGE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/lamps.$ns.example.com/status: {status: {storedVersions: [v2]}}
  - MERGE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/lamps.$ns.example.com(|?dryRun=All) settle: {spec: {versions: [*stored]}}
  steps: *life

- name: crd-rules
  collection: /apis/$ns.example.com/v1/namespaces/$ns/lamps
  seed: {apiVersion: $ns.example.com/v1, kind: Lamp, metadata: {name: a}, spec: {pair: {a: x}, tags: [a, b], size: 5}}
  onlyOwnSteps: true
  setup:
  - &define
    APPLY /apis/apiextensions.k8s.io/v1/customresourcedefinitions/lamps.$ns.example.com?fieldManager=a settle:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      spec:
        <<: *lamps
        versions:
        - name: v1
          served: true
          storage: true
          subresources: {any: [absent, {status: {}, scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}}]}
          schema:
            openAPIV3Schema:
              type: object
              properties:
                status: {type: object, default: {any: [absent, {}]}, properties: {size: *watts}}
                spec:
                  type: object
                  properties:
                    size: {type: integer, maximum: {any: [absent, absent, absent, 3]}}
                    watts: {any: [absent, *watts]}
                    tags: {type: array, items: *text, x-kubernetes-list-type: {any: [atomic, set]}, x-kubernetes-validations: &fixed {any: [absent, [{rule: self == oldSelf}]]}}
                    pair: {type: object, properties: {a: *text, b: {type: string, nullable: {any: [true, false]}}}, x-kubernetes-validations: *fixed}
  - APPLY $object?fieldManager=a seed: {}
  steps:
  - *define
  - UPDATE $object(|/status): {}
  - APPLY $object?fieldManager=(a|b)(|&force=true) (seed|named): {spec: {any: [{}, {tags: [c]}, {size: 2}, {pair: {}}]}}
  - JSON $object:
    - any:
      - {op: add, path: /spec/pair/b, value: {any: [null, ""]}}
      - {op: add, path: /spec/tags, value: {any: [[b, a], [a, a], []]}}
      - {op: add, path: /spec/watts, value: {any: [null, 40, 40.0]}}
  - MERGE $object(|/status|/scale): {any: [{status: {size: 1}}, {status: null}, {spec: {replicas: 4}}, {metadata: {labels: {a: b}}}]}

- name: crd-ratcheting
  collection: /apis/$ns.example.com/v1/namespaces/$ns/lamps
  seed:
    {apiVersion: $ns.example.com/v1, kind: Lamp, metadata: {name: a},
     spec: &lax {word: a, size: 5000000000, tags: [a, a], bulbs: [{name: a, watts: 0}, {name: b}], notes: {a: b}}, status: *lax}
  onlyOwnSteps: true
  setup:
  - POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions settle:
      metadata: {name: lamps.$ns.example.com}
      spec: {<<: *lamps, versions: [{<<: *v1, subresources: {}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}
  - APPLY $object?fieldManager=a seed: {}
  - MERGE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/lamps.$ns.example.com settle:
      spec:
        versions:
        - <<: *v1
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec: &strict
                  type: object
                  required: {any: [absent, absent, absent, [colour]]}
                  properties:
                    colour: *text
                    word: {any: [{type: string, minLength: 2}, {type: string, enum: [abc]}, {type: string, allOf: [{pattern: bc}]}]}
                    size:
                      type: integer
                      format: {any: [absent, int32]}
                      x-kubernetes-validations: [{any: [{rule: self < 9}, {rule: self <= oldSelf}, {rule: "oldSelf.hasValue() || self < 9", optionalOldSelf: true}]}]
                    tags: {type: array, items: *text, minItems: {any: [absent, 3]}, x-kubernetes-list-type: {any: [atomic, set]}}
                    notes: {type: object, minProperties: {any: [absent, 2]}, additionalProperties: {type: string, minLength: 2}}
                    bulbs:
                      any:
                      - type: array
                        items: &bulb
                          type: object
                          required: [name]
                          properties: {name: *text, watts: {any: [{type: integer, minimum: 1}, {type: integer, x-kubernetes-validations: [{rule: self > 0}]}]}}
                      - {type: array, items: *bulb, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name]}
                status: *strict
  steps:
  - (MERGE|UPDATE) $object:
      spec: &change
        any:
        - {colour: red}
        - {word: {any: [null, b, abc]}}
        - {size: {any: [null, 1, 4000000000]}}
        - {tags: {any: [[a], [a, a, b], [a, b, c]]}}
        - {notes: {any: [{a: c}, {b: cd}, {a: null}]}}
        - {bulbs: {any: [[{name: b}, {name: a, watts: 0}], [{name: a, watts: 0}], [{name: c, watts: 0}]]}}
  - MERGE $object/status: {status: *change}
  - APPLY $object(|/status)?fieldManager=(a|b)(|&force=true) named: {spec: *change, status: *change}
