# More seeds for `e2e diff --oracle`. A CRD with objects is installed; one without is mutated.
apiVersion: v1
kind: List
items:
# Schema keywords, formats, defaults and merge strategies.
- &crd
  apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: shapes.oracle.example.com}
  spec:
    group: oracle.example.com
    scope: Namespaced
    names: {kind: Shape, plural: shapes}
    versions:
    - &version
      name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec: &shape
              type: object
              properties:
                small: {type: integer, format: int32, multipleOf: 2}
                large: {type: integer, format: int64, minimum: -5, maximum: 70000, exclusiveMaximum: true}
                single: {type: number, format: float}
                step: {type: number, format: double, multipleOf: 0.1, maximum: 1000}
                level: {type: integer, enum: [0, 1, 2], nullable: true, default: 1}
                word: {type: string, minLength: 2, maxLength: 5, example: abc}
                day: {type: string, format: date}
                uuid: {type: string, format: uuid}
                uri: {type: string, format: uri}
                email: {type: string, format: email}
                ipv6: {type: string, format: ipv6}
                mac: {type: string, format: mac}
                short: {type: string, format: k8s-short-name}
                long: {type: string, format: k8s-long-name}
                amount: {x-kubernetes-int-or-string: true, pattern: "^[0-9]+(m|Mi)?$", minimum: 1}
                choice: {type: string, anyOf: [{minLength: 4}, {pattern: "^a"}], not: {enum: [ab]}}
                both: {type: integer, allOf: [{minimum: 1}, {maximum: 9}]}
                pair: {type: array, minItems: 2, maxItems: 3, items: {type: integer, default: 7}}
                grid: {type: array, items: {type: array, minItems: 1, items: {type: string, nullable: true}}}
                numbers: {type: array, x-kubernetes-list-type: set, items: {type: number}}
                points:
                  type: array
                  x-kubernetes-list-type: set
                  items: &point {type: object, x-kubernetes-map-type: atomic, properties: {a: {type: integer}, b: {type: integer}}}
                origin: *point
                ports:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [port, protocol]
                  items:
                    type: object
                    required: [port]
                    properties: {port: {type: integer}, protocol: {type: string, default: TCP}, note: {type: string, nullable: true}}
                limits:
                  type: object
                  minProperties: 1
                  additionalProperties: {type: object, default: {}, properties: {max: {type: integer, default: 3}}}
                policy:
                  type: object
                  default: {retries: 2}
                  minProperties: 1
                  maxProperties: 2
                  properties: {retries: {type: integer}, mode: {type: string, default: a}, strict: {type: boolean}}
                anything: {x-kubernetes-preserve-unknown-fields: true}
                partly: {type: object, nullable: true, x-kubernetes-preserve-unknown-fields: true, properties: {known: *point}}
                template: {type: object, x-kubernetes-embedded-resource: true, properties: {spec: *point}}
            status: &status
              type: object
              properties:
                seen: {type: integer, format: int64, x-kubernetes-validations: [{rule: self >= oldSelf}]}
                conditions:
                  type: array
                  minItems: 1
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type]
                    properties: {type: {type: string, minLength: 1}, status: {type: string, enum: ["True", "False"], default: "True"}}
- apiVersion: oracle.example.com/v1
  kind: Shape
  metadata: {name: seed}
  spec:
    {small: 4, large: 9, single: 1.5, step: 0.5, word: abc, day: "2020-02-29", uuid: 123e4567e89b12d3a456426614174000,
     uri: /a, email: a@example.com, ipv6: "2001:db8::1", mac: "00:00:5e:00:53:01", short: a-b, long: a.b, amount: 5Mi, choice: abc, both: 3}
- apiVersion: oracle.example.com/v1
  kind: Shape
  metadata: {name: seed}
  spec:
    level: null
    pair: [1, 2]
    grid: [[a, null]]
    numbers: [1, 2.5]
    origin: {a: 1}
    ports: [{port: 53}, {port: 53, protocol: UDP, note: null}]
    limits: {a: {}, b: {max: 1}}
    anything: [{a: null}]
    partly: {known: {a: 1}, other: {b: [1]}}
    template: {apiVersion: example.com/v1, kind: Point, metadata: {labels: {a: b}}, spec: {a: 1}}
  status: &observed {seen: 2, conditions: [{type: Ready}]}

# CEL: its libraries, transition rules and messages.
- <<: *crd
  metadata: {name: routes.oracle.example.com}
  spec:
    group: oracle.example.com
    scope: Namespaced
    names: {kind: Route, plural: routes}
    versions:
    - <<: *version
      schema:
        openAPIV3Schema:
          type: object
          x-kubernetes-validations: [{rule: self.metadata.name.size() < 20}]
          properties:
            status: *status
            spec: &route
              type: object
              x-kubernetes-validations:
              - {rule: "has(self.owner) || !has(oldSelf.owner)", fieldPath: .owner, reason: FieldValueRequired}
              - {rule: "self.?weight.orValue(1) * 1000000 / self.?parts.orValue(1) >= 0"}
              properties:
                weight: {type: integer, x-kubernetes-validations: [{rule: "self >= oldSelf.orValue(1)", optionalOldSelf: true}]}
                parts: {type: integer, default: 2, x-kubernetes-validations: [{rule: self < 100, messageExpression: "'%d parts'.format([self])"}]}
                share: {type: number, x-kubernetes-validations: [{rule: "int(self) < 10 && self > 0"}]}
                owner: {type: string, maxLength: 300, x-kubernetes-validations: [{rule: self.lowerAscii().trim() == oldSelf.substring(0)}]}
                url: {type: string, maxLength: 300, x-kubernetes-validations: [{rule: "url(self).getScheme() != 'http' && url(self).getPort() == ''"}]}
                ip: {type: string, maxLength: 300, x-kubernetes-validations: [{rule: "isIP(self) && ip.isCanonical(self) && ip(self).isGlobalUnicast()"}]}
                cidr: {type: string, maxLength: 300, x-kubernetes-validations: [{rule: "isCIDR(self) && cidr(self) == cidr(self).masked()"}]}
                version: {type: string, maxLength: 300, x-kubernetes-validations: [{rule: "isSemver(self, true) && semver(self, true).major() < 2"}]}
                label:
                  type: string
                  maxLength: 300
                  x-kubernetes-validations:
                  - {rule: "!format.qualifiedName().validate(self).hasValue()", messageExpression: "format.qualifiedName().validate(self).value()[0]"}
                memory:
                  x-kubernetes-int-or-string: true
                  pattern: "."
                  x-kubernetes-validations: [{rule: "type(self) == int || quantity(self).add(1).isLessThan(quantity('2Gi'))"}]
                timeout: {type: string, format: duration, x-kubernetes-validations: [{rule: "self <= duration('2h')"}]}
                until: {type: string, format: date-time, x-kubernetes-validations: [{rule: "self >= oldSelf && self.getFullYear() > 1999"}]}
                key: {type: string, format: byte, x-kubernetes-validations: [{rule: self.size() > 1}]}
                hosts:
                  type: array
                  maxItems: 8
                  x-kubernetes-list-type: set
                  items: {type: string, maxLength: 64}
                  x-kubernetes-validations:
                  - {rule: "sets.contains(self, oldSelf)"}
                  - {rule: "self.all(host, host.split('.').size() < 4 && host.matches('^[a-z.*]+$'))"}
                steps:
                  type: array
                  maxItems: 8
                  items: {type: integer, nullable: true}
                  x-kubernetes-validations: [{rule: "self.distinct() == self", reason: FieldValueDuplicate}, {rule: "self.max() < 100"}]
                headers:
                  type: object
                  maxProperties: 8
                  additionalProperties: {type: string, maxLength: 64, x-kubernetes-validations: [{rule: self.startsWith(oldSelf)}]}
                  x-kubernetes-validations: [{rule: "self.all(name, value, name != value)"}]
                backends:
                  type: array
                  maxItems: 8
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [name]
                  x-kubernetes-validations: [{rule: "self.exists_one(each, each.is__dash__main)"}]
                  items:
                    type: object
                    required: [name]
                    x-kubernetes-validations: [{rule: "has(self.namespace) == has(oldSelf.namespace)"}]
                    properties: {name: {type: string}, namespace: {type: string, maxLength: 64}, is-main: {type: boolean, default: false}}
- apiVersion: oracle.example.com/v1
  kind: Route
  metadata: {name: seed}
  spec:
    {weight: 3, share: 0.5, owner: team, url: "https://example.com/a?b=c", ip: 192.0.2.1, cidr: 192.0.2.0/24, version: v1.2,
     label: example.com/a, memory: 1Gi, timeout: 90m, until: "2020-01-01T00:00:00Z", key: YWJj}
- apiVersion: oracle.example.com/v1
  kind: Route
  metadata: {name: seed}
  spec: {hosts: [a.example.com, b], steps: [1, 5], headers: {a: b}, backends: [{name: a, is-main: true}, {name: b, namespace: c}]}
  status: *observed

# Mutants reach two levels of a schema, so here the same properties are at its root.
- <<: *crd
  metadata: {name: shapes.seed.example.org}
  spec:
    {group: seed.example.org, scope: Cluster, names: {kind: Shape, plural: shapes}, versions: [{<<: *version, schema: {openAPIV3Schema: *shape}}]}
- <<: *crd
  metadata: {name: routes.seed.example.org}
  spec:
    {group: seed.example.org, scope: Cluster, names: {kind: Route, plural: routes}, versions: [{<<: *version, schema: {openAPIV3Schema: *route}}]}
