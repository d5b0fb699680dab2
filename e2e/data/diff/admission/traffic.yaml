# The requests of `e2e diff --admission`.
#
#   send    the method and the path. A PATCH is a merge patch, and APPLY is a server-side apply.
#   from    `seed` or `stored`: the object that `body` is merged into
#   mutate  a JSON patch that the mutating webhook returns. The response is then compared too.

# A server gives these kinds a condition by itself. Requests wait for it, so that they do not race with that write.
conditions: {APIService: [Available, "True"], CustomResourceDefinition: [Established, "True"], FlowSchema: [Dangling, "False"]}

# Other kinds take their first object in ../seeds.
seeds:
- {apiVersion: v1, kind: Binding, metadata: {name: absent}, target: {name: node}}
- {apiVersion: v1, kind: Pod, metadata: {name: seed}, spec: {serviceAccountName: robot, containers: [{name: a, image: a}]}}
- {apiVersion: example.com/v1, kind: Part, metadata: {name: seed}, spec: {}}

# Sent to each resource in discovery that has the route. Paths are below its collection, and NAME is the name of its seed.
routes:
- {send: "POST ?dryRun=All&fieldManager=m&fieldValidation=Strict", from: seed}
- {send: "POST ?dryRun=All", from: seed, body: {metadata: {name: null, generateName: generated-}}}
- {send: "PUT /NAME?dryRun=All", from: seed}
- {send: "APPLY /NAME?dryRun=All&fieldManager=m", from: seed}
- {send: "DELETE /NAME"}
- {send: "POST ", from: seed}
- {send: "PUT /NAME?fieldManager=m", from: stored, body: {metadata: {labels: {put: a}}}}
- {send: "PUT /NAME", from: stored, body: {metadata: {resourceVersion: "1"}}}
- {send: "PATCH /NAME?fieldValidation=Warn", body: {metadata: {labels: {patch: a}}}}
- {send: "PATCH /NAME", body: {}}
- {send: "APPLY /NAME?dryRun=All&fieldManager=m&force=true", from: seed}
- {send: "PUT /NAME/status?dryRun=All", from: stored, body: &noted {metadata: {annotations: {a: b}}}}
- {send: "PATCH /NAME/status", body: *noted}
- {send: "PUT /NAME/approval", from: stored, body: {status: {conditions: [{type: Approved, status: "True"}]}}}
- {send: "PATCH /NAME/approval", body: *noted}
- {send: "PUT /NAME/finalize", from: stored, body: {spec: {finalizers: [kubernetes]}}}
- {send: "PUT /NAME/ephemeralcontainers", from: stored, body: {spec: {ephemeralContainers: [{name: debug, image: a}]}}}
- {send: "PATCH /NAME/ephemeralcontainers", body: *noted}
- {send: "PUT /NAME/resize", from: stored}
- {send: "PATCH /NAME/resize", body: *noted}
- {send: "PUT /NAME/scale", body: &scale {apiVersion: autoscaling/v1, kind: Scale, metadata: {name: seed, labels: {a: b}}, spec: {replicas: 3}}}
- {send: "APPLY /NAME/scale?fieldManager=m&force=true", body: *scale}
- {send: "PATCH /NAME/scale?dryRun=All", body: {spec: {replicas: 4}}, mutate: [{op: add, path: /spec/replicas, value: 5}]}
- {send: "PUT /NAME/scale", body: *scale, mutate: [{op: add, path: /metadata/resourceVersion, value: "1"}]}
- {send: "POST /NAME/token", body: {}}
- {send: "POST /NAME/binding", body: {metadata: {name: seed}, target: {name: node}}}
- {send: "POST /NAME/eviction?dryRun=All", body: {metadata: {name: seed}}}
# Admission precedes the lookup, and without an object no server connects to anything.
- {send: "POST /absent/attach?stdout=true"}
- {send: "POST /absent/exec?command=a&command=b&stdout=true&container=c"}
- {send: "POST /absent/portforward?ports=80"}
- {send: "POST /absent:80/proxy/a"}
- {send: "PUT /absent:80/proxy/a"}
- {send: "PATCH /absent:80/proxy/a"}
- {send: "DELETE /absent:80/proxy/a"}
- {send: "DELETE ?dryRun=All&labelSelector=put&gracePeriodSeconds=-5"}
- {send: "DELETE /NAME?dryRun=All&gracePeriodSeconds=-5&propagationPolicy=Foreground"}
- {send: "DELETE /NAME", body: {dryRun: [All], orphanDependents: true}}
- {send: "DELETE /NAME"}

# Sent once, before the others. A path without a leading slash is below /api/v1/namespaces/default/.
cases:
- send: POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions
  body:
    metadata: {name: parts.example.com}
    spec:
      group: example.com
      scope: Namespaced
      names: {kind: Part, plural: parts}
      versions:
      - name: v1
        served: true
        storage: true
        subresources: {status: {}, scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas}}
        schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
- {send: "POST serviceaccounts", body: {metadata: {name: robot}}}

- {send: "POST pods", body: &pod {metadata: {name: a}, spec: {serviceAccountName: robot, containers: [{name: a, image: a}], terminationGracePeriodSeconds: 600}}}
- {send: "POST bindings?dryRun=All", body: {metadata: {name: a, uid: other}, target: {name: node}}}
- {send: "POST bindings", body: &nowhere {metadata: {name: a}}}
- {send: "POST bindings", body: {target: {name: node}}}
- {send: "POST bindings?dryRun=All", body: *nowhere, mutate: &rename [{op: add, path: /metadata/name, value: renamed}, &target {op: add, path: /target/name, value: node}]}
- {send: "POST pods/a/binding?dryRun=All", body: *nowhere, mutate: *rename}
- {send: "POST pods/a/binding?dryRun=All", body: *nowhere, mutate: [*target]}
- {send: "POST pods/a/binding", body: {metadata: {name: a, uid: other}, target: {name: node}}}
- {send: "POST pods//binding", body: {metadata: {name: a}, target: {name: node}}}
- {send: "POST bindings?fieldManager=m", body: {metadata: {name: a, annotations: {a: b}}, target: {kind: Node, name: node}}}
- {send: "POST pods/a/eviction", body: {metadata: {name: a, uid: other}, deleteOptions: {dryRun: [All]}}}
- {send: "POST pods/a/eviction?dryRun=All", body: {metadata: {name: a}, deleteOptions: {gracePeriodSeconds: 3}}}
- {send: "POST pods/a/eviction?dryRun=All", body: {apiVersion: policy/v1beta1, kind: Eviction, metadata: {name: a}}}
- {send: "POST pods/a/eviction", body: {metadata: {name: other}}}
- {send: "POST pods/absent/eviction", body: {metadata: {name: absent}}}
- {send: "DELETE pods?dryRun=All&fieldSelector=metadata.name=a"}
- {send: "DELETE pods/a?dryRun=All&gracePeriodSeconds=0"}
- {send: "DELETE pods/a", body: {propagationPolicy: Background}}
- {send: "DELETE pods/a"}
- {send: "DELETE pods/a?gracePeriodSeconds=500"}
- {send: "DELETE pods/a?gracePeriodSeconds=0"}
- {send: "POST pods", body: *pod}
- {send: "DELETE pods/a?gracePeriodSeconds=10"}
- {send: "POST pods", body: *pod}
- {send: "POST pods/a/eviction", body: {metadata: {name: a}}}
- {send: "POST pods", body: {<<: *pod, metadata: &held {name: a, finalizers: [example.com/a]}}}
- {send: "DELETE pods/a"}
- {send: "DELETE pods/a"}
- {send: "PATCH pods/a", body: &released {metadata: {finalizers: null}}}

- {send: "POST configmaps", body: {metadata: {name: a}}, mutate: &renamed [{op: add, path: /metadata/name, value: renamed}]}
- {send: "PUT configmaps/renamed", body: {metadata: {name: renamed}, data: {a: b}}}
- {send: "DELETE configmaps/renamed?propagationPolicy=Orphan"}
- {send: "DELETE configmaps/renamed?propagationPolicy=Background"}
- {send: "POST /api/v1/namespaces", body: {metadata: {name: a, generateName: a}}}
- {send: "DELETE /api/v1/namespaces/a?gracePeriodSeconds=-1"}
- {send: "DELETE /api/v1/namespaces/a"}
- {send: "POST /api/v1/namespaces/a/bindings", body: {metadata: {name: a}, target: {name: node}}}

- {send: "POST serviceaccounts", body: {metadata: {name: a}}}
- {send: "POST serviceaccounts/a/token?dryRun=All", body: {metadata: {name: a, labels: {a: b}}, spec: {audiences: [b], expirationSeconds: 600}, status: {token: a}}}
- {send: "POST serviceaccounts/a/token", body: {spec: {audiences: [b]}}, mutate: [{op: add, path: /spec, value: {}}, {op: add, path: /metadata/labels, value: {a: b}}]}
- {send: "POST serviceaccounts/a/token", body: {}, mutate: *renamed}
- {send: "POST serviceaccounts/a/token", body: {spec: {expirationSeconds: 1}}}
- {send: "POST serviceaccounts/a/token", body: {spec: {boundObjectRef: {kind: Pod, apiVersion: v1, name: absent}}}}
- {send: "POST serviceaccounts/absent/token", body: {}}

- {send: "POST services", body: {metadata: *held, spec: {type: ExternalName, externalName: example.com, ports: [{port: 80}]}}}
- {send: "PATCH services/a?dryRun=All", body: {spec: {type: NodePort, externalName: null}}}
- {send: "PATCH services/a", body: {spec: {type: ClusterIP, externalName: null}}}
- {send: "PATCH services/a", body: {spec: {type: NodePort}}}
- {send: "PATCH services/a", body: {spec: &balanced {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{name: a, port: 80}, {name: b, port: 81}]}}}
- {send: "PUT services/a", body: {metadata: *held, spec: *balanced}}
- {send: "PATCH services/a", body: {spec: {type: ClusterIP}}}
- {send: "PATCH services/a", body: {spec: {type: NodePort, ports: [{port: 80, nodePort: 1}]}}}
- {send: "PATCH services/a?dryRun=All", body: {spec: {type: NodePort, ports: [{port: 80, nodePort: 1}]}}}
- {send: "DELETE services/a"}
- {send: "PATCH services/a", body: *released}
- {send: "POST services?dryRun=All", body: {metadata: {name: b}, spec: *balanced}}
- {send: "APPLY services/b?fieldManager=m", body: {apiVersion: v1, kind: Service, metadata: {name: b}, spec: *balanced}}

- {send: "POST /apis/authentication.k8s.io/v1/tokenreviews", body: {}}
- {send: "POST /apis/authentication.k8s.io/v1/tokenreviews", body: {metadata: {name: a}}, mutate: [{op: add, path: /spec/token, value: bobtoken}]}
- {send: "POST /apis/authorization.k8s.io/v1/selfsubjectrulesreviews", body: {}}
- {send: "POST /apis/authorization.k8s.io/v1/namespaces/absent/localsubjectaccessreviews", body: {spec: {user: a, resourceAttributes: {namespace: absent}}}}
