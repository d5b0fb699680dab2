# One valid object for each stored resource, for the area `operations` of `cargo conformance`.
#
#   since         the first minor version of Kubernetes that serves it by default
#   names         the names of its two objects, if `first` and `second` are not valid
#   object        the object; apiVersion, kind, name and a label are added
#   row           cells of its Table by column, besides the name, as kube-apiserver 1.34.3 shows them
#   change        a merge patch that must be stored, of fields that the object has
#   immutable     a merge patch that must be rejected
#   subresources  what to `write` to each, and the `result` in the object if that is something else. A write to
#                 `status` also carries a new spec that must not be stored: `ignored`, or else `change` or `immutable`.
#                 A write to the object itself must not store the status, from the version `protectedSince` on if there is one
#
# $name and $namespace stand for the object's own. These objects are really stored, so no rule in them
# may match a resource that exists, and none may make the server call an address.

v1/configmaps:
  row: {Data: 1}
  object: {data: {key: old}}
  change: {data: {key: new}}
v1/endpoints:
  row: {Endpoints: "192.0.2.1:80"}
  object: {subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 80}]}]}
  change: {subsets: [{addresses: [{ip: 192.0.2.2}], ports: [{port: 8080}]}]}
v1/events:
  row: {Reason: Tested, Object: pod/web, Message: old, Count: 2}
  object: {involvedObject: {kind: Pod, name: web, namespace: $namespace}, reason: Tested, message: old, count: 1, series: {count: 2, lastObservedTime: "2020-01-02T03:04:05.000006Z"}}
  change: {message: new, count: 2, series: {count: 3}}
v1/limitranges:
  object: {spec: {limits: [{type: Container, min: {cpu: 100m}}]}}
  change: {spec: {limits: [{type: Container, min: {cpu: 200m}}]}}
v1/namespaces:
  row: {Status: Active}
  object: {}
  subresources:
    finalize: {write: {spec: {finalizers: [kubernetes, example.com/hold]}}}
    status: {write: &condition {status: {conditions: [{type: Tested, status: "True", reason: Scenario}]}}, ignored: {spec: {finalizers: [example.com/hold]}}}
v1/nodes:
  row: {Status: Unknown}
  object: {spec: {providerID: "example://one"}}
  immutable: {spec: {providerID: "example://other"}}
  subresources:
    status: {write: *condition}
v1/persistentvolumeclaims:
  row: {Status: Pending, VolumeMode: Filesystem}
  object: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
  immutable: {spec: {accessModes: [ReadWriteMany]}}
  subresources:
    status: {write: *condition, result: {status: {phase: Pending, conditions: [{type: Tested}]}}}
v1/persistentvolumes:
  row: {Capacity: 1Gi, Access Modes: RWO, Reclaim Policy: Retain, Status: Pending, VolumeMode: Filesystem}
  object: {spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: csi.example.com, volumeHandle: one}}}
  change: {spec: {capacity: {storage: 2Gi}}}
  immutable: {spec: {csi: {volumeHandle: other}}}
  subresources:
    status: {write: {status: {reason: Scenario, message: tested}}, result: {status: {phase: Pending, reason: Scenario, message: tested}}}
v1/pods:
  row: {Ready: 0/1, Status: Pending, Restarts: "0"}
  object:
    spec:
      containers: [{name: main, image: app, resources: {requests: {cpu: 100m}}}]
      volumes: [{name: inline, csi: {driver: csi.example.com}}]
  change: {spec: {containers: [{name: main, image: newer, resources: {requests: {cpu: 100m}}}]}}
  immutable: {spec: {restartPolicy: Never}}
  subresources:
    binding: {write: {metadata: {name: $name}, target: {name: worker}}, result: {spec: {nodeName: worker}}}
    ephemeralcontainers: {write: {spec: {ephemeralContainers: [{name: debug, image: tools}]}}}
    eviction: {write: {apiVersion: policy/v1, kind: Eviction, metadata: {name: $name}}}
    resize: {write: {spec: {containers: [{name: main, image: app, resources: {requests: {cpu: 200m}}}]}}}
    status: {write: *condition}
v1/podtemplates:
  row: {Containers: main, Images: app, Pod Labels: app=web}
  object:
    template: &template
      metadata: {labels: {app: web}}
      spec: {containers: [{name: main, image: app}]}
  change: {template: {spec: {containers: [{name: main, image: newer}]}}}
v1/replicationcontrollers:
  row: {Desired: 1, Current: 0, Ready: 0, Containers: main, Images: app, Selector: app=web}
  object: {spec: {replicas: 1, selector: {app: web}, template: *template}}
  change: &replicas {spec: {replicas: 2}}
  subresources: &scalable
    scale: {write: *replicas}
    status: {write: *condition}
v1/resourcequotas:
  object: {spec: {hard: {cpu: "1", memory: 500Mi}}}
  change: {spec: {hard: {cpu: "2", memory: 1Gi}}}
  subresources:
    status: {write: {status: {hard: {cpu: "1"}, used: {cpu: 500m}}}}
v1/secrets:
  row: {Type: Opaque, Data: 1}
  object: {data: {key: b2xk}}
  change: {data: {key: bmV3}}
  immutable: {type: example.com/other}
v1/serviceaccounts:
  object: {automountServiceAccountToken: false}
  change: {automountServiceAccountToken: true}
  subresources:
    token: {write: {spec: {audiences: [example.com]}}, result: {}}
v1/services:
  row: {Type: LoadBalancer, External-IP: <pending>, Selector: app=web}
  object: {spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}}
  change: {spec: {selector: {app: other}}}
  subresources:
    status: {write: &loadBalancer {status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}}}

admissionregistration.k8s.io/v1/mutatingadmissionpolicies:
  since: 36
  object:
    spec:
      failurePolicy: Fail
      reinvocationPolicy: Never
      matchConstraints: {resourceRules: &rules [{apiGroups: [absent.example.com], apiVersions: [v1], operations: [CREATE], resources: [things]}]}
      mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{}"}}]
  change: &ignore {spec: {failurePolicy: Ignore}}
admissionregistration.k8s.io/v1/mutatingadmissionpolicybindings:
  since: 36
  object: {spec: {policyName: absent}}
  change: {spec: {policyName: missing}}
admissionregistration.k8s.io/v1/mutatingwebhookconfigurations: &webhooks
  row: {Webhooks: 1}
  object:
    webhooks:
    - &webhook
      name: hook.example.com
      sideEffects: None
      admissionReviewVersions: [v1]
      clientConfig: {service: {namespace: absent, name: absent}}
      rules: *rules
  change: {webhooks: [{<<: *webhook, matchConditions: [{name: never, expression: "false"}]}]}
admissionregistration.k8s.io/v1/validatingwebhookconfigurations: *webhooks
admissionregistration.k8s.io/v1/validatingadmissionpolicies:
  row: {Validations: 1}
  object: {spec: {failurePolicy: Fail, matchConstraints: {resourceRules: *rules}, validations: [{expression: "true"}]}}
  change: *ignore
  subresources:
    status:
      write: &fullCondition
        status: {conditions: [{type: Tested, status: "True", reason: Scenario, message: tested, lastTransitionTime: &time "2020-01-02T03:04:05Z"}]}
admissionregistration.k8s.io/v1/validatingadmissionpolicybindings:
  row: {PolicyName: absent}
  object: {spec: {policyName: absent, validationActions: [Deny]}}
  change: {spec: {validationActions: [Warn]}}

apiextensions.k8s.io/v1/customresourcedefinitions:
  object:
    metadata: {name: things.$name.example.com}
    spec:
      group: $name.example.com
      scope: Namespaced
      names: {kind: Thing, plural: things, shortNames: [old]}
      versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
  change: {spec: {names: {shortNames: [new]}}}
  subresources:
    status: {write: *condition}
apiregistration.k8s.io/v1/apiservices:
  row: {Service: Local, Available: "True"}
  object:
    metadata: {name: v1.$name.local.example.com}
    spec: {group: $name.local.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 10}
  change: {spec: {versionPriority: 20}}
  subresources:
    status: {write: *condition}

apps/v1/controllerrevisions:
  row: {Revision: 1}
  # The data is compared byte by byte, and a patch would remove the spaces from it.
  object: {revision: 1, data: {}}
  change: {revision: 2}
  immutable: {data: {key: new}}
apps/v1/daemonsets:
  row: {Desired: 0, Current: 0, Ready: 0, Up-to-date: 0, Available: 0, Containers: main, Images: app, Selector: app=web}
  object: {spec: {minReadySeconds: 1, selector: &selector {matchLabels: {app: web}}, template: *template}}
  change: {spec: {minReadySeconds: 2}}
  subresources:
    status: {write: *condition}
apps/v1/deployments: &workload
  row: {Containers: main, Images: app}
  object: {spec: {replicas: 1, selector: *selector, template: *template}}
  change: *replicas
  immutable: {spec: {selector: {matchLabels: {app: other}}, template: {metadata: {labels: {app: other}}}}}
  subresources: *scalable
apps/v1/replicasets: *workload
apps/v1/statefulsets: *workload

autoscaling/v1/horizontalpodautoscalers: &autoscaler
  row: {Reference: Deployment/web, Targets: "cpu: <unknown>/80%", MinPods: "1", MaxPods: 3, Replicas: 0}
  object: {spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}}}
  change: {spec: {maxReplicas: 4}}
  subresources:
    status: {write: {status: {currentReplicas: 1, desiredReplicas: 2}}}
autoscaling/v2/horizontalpodautoscalers: *autoscaler

batch/v1/cronjobs:
  row: {Schedule: "@yearly", Suspend: "False", Active: 0, Containers: main, Images: app}
  object:
    spec:
      schedule: "@yearly"
      jobTemplate: {spec: {template: &once {spec: {restartPolicy: Never, containers: [{name: main, image: app}]}}}}
  change: {spec: {schedule: "@monthly"}}
  subresources:
    status: {write: {status: {lastScheduleTime: *time}}}
batch/v1/jobs:
  row: {Status: Running, Completions: 0/1, Containers: main, Images: app}
  object: {spec: {suspend: true, parallelism: 1, template: *once}}
  change: {spec: {parallelism: 2}}
  subresources:
    status: {write: *condition}

certificates.k8s.io/v1/certificatesigningrequests:
  row: {SignerName: example.com/signer, Requestor: admin, Condition: Pending}
  object:
    spec:
      signerName: example.com/signer
      usages: [client auth]
      request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlISk1IRUNBUUF3RHpFTk1Bc0dBMVVFQXd3RWMyVmxaREJaTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSApBMElBQk1EallPTVZZaDlvbDFOSmNCaTVOR0Y4YWViWDJkZ3pzTVVhYlNneENPemdCVk5OSTRIZ1NlME9vRC80CkppWmx5clNSRzNaU0J6VEhpcGo3R1F4dmR6cWdBREFLQmdncWhrak9QUVFEQWdOSUFEQkZBaUJaSTdYWkFtT3gKMG5OeFFpbUpySU02ekFZZmhKcUhlMzhrcisxaitZWXU5d0loQUtLc29uY2E4c05TL05MYnErSGdYeG5vUDRKWgpLZndldEhNT1pxSm96SEd1Ci0tLS0tRU5EIENFUlRJRklDQVRFIFJFUVVFU1QtLS0tLQo=
  subresources:
    approval: {write: {status: {conditions: [{type: Approved, status: "True", reason: Scenario}]}}}
    status: {write: *condition, ignored: {spec: {usages: [server auth]}}}
certificates.k8s.io/v1/clustertrustbundles:
  since: 37
  object:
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
certificates.k8s.io/v1/podcertificaterequests:
  since: 37
  object:
    spec:
      signerName: example.com/signer
      podName: web
      podUID: web
      serviceAccountName: web
      serviceAccountUID: web
      nodeName: worker
      nodeUID: worker
      stubPKCS10Request: MIG6MGICAQAwADBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABMDjYOMVYh9ol1NJcBi5NGF8aebX2dgzsMUabSgxCOzgBVNNI4HgSe0OoD/4JiZlyrSRG3ZSBzTHipj7GQxvdzqgADAKBggqhkjOPQQDAgNIADBFAiBy7s9Gc6MH1auRJ/DWoDTB3bsyxKNsKCQeynTIIQSqugIhAMRegoHB1o15/KEdtsIYfWMbi+UiN5/v8O1D90MG5Esh
  immutable: {spec: {podName: other}}
  subresources:
    status: {write: {status: {conditions: [{type: Denied, status: "True", reason: Scenario, message: tested, lastTransitionTime: *time}]}}}

coordination.k8s.io/v1/leases:
  row: {Holder: old}
  object: {spec: {holderIdentity: old, leaseDurationSeconds: 30, renewTime: &microTime "2020-01-02T03:04:05.000006Z"}}
  change: {spec: {holderIdentity: new, leaseDurationSeconds: 60, renewTime: "2021-01-02T03:04:05.000006Z"}}
discovery.k8s.io/v1/endpointslices:
  row: {AddressType: IPv4, Endpoints: 192.0.2.1}
  object: {addressType: IPv4, endpoints: [{addresses: [192.0.2.1]}]}
  change: {endpoints: [{addresses: [192.0.2.2]}]}
  immutable: {addressType: FQDN}
events.k8s.io/v1/events:
  row: {Type: Normal, Reason: Tested, Object: pod/web, Source: "example.com/controller, one", Count: 2}
  object:
    regarding: {kind: Pod, name: web, namespace: $namespace}
    eventTime: *microTime
    series: {count: 2, lastObservedTime: *microTime}
    reportingController: example.com/controller
    reportingInstance: one
    action: Test
    reason: Tested
    type: Normal
  change: {series: {count: 3}}
  immutable: {reason: Other}

flowcontrol.apiserver.k8s.io/v1/flowschemas:
  row: {PriorityLevel: catch-all, MatchingPrecedence: 9000}
  object: {spec: {matchingPrecedence: 9000, priorityLevelConfiguration: {name: catch-all}}}
  change: {spec: {matchingPrecedence: 9001}}
  subresources:
    status: {write: *condition}
flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations:
  row: {Type: Limited, NominalConcurrencyShares: 1}
  object: {spec: {type: Limited, limited: {nominalConcurrencyShares: 1, limitResponse: {type: Reject}}}}
  change: {spec: {limited: {nominalConcurrencyShares: 2}}}
  subresources:
    status: {write: *condition}

networking.k8s.io/v1/ingressclasses:
  row: {Controller: example.com/one}
  object: {spec: {controller: example.com/one}}
  immutable: {spec: {controller: example.com/other}}
networking.k8s.io/v1/ingresses:
  row: {Hosts: "*", Ports: "80"}
  object: {spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}}
  change: {spec: {defaultBackend: {service: {name: other}}}}
  subresources:
    status: {write: *loadBalancer}
networking.k8s.io/v1/ipaddresses:
  row: {ParentRef: things.example.com/one}
  names: [192.0.2.1, 192.0.2.2]
  object: {spec: {parentRef: {group: example.com, resource: things, name: one}}}
  immutable: {spec: {parentRef: {name: other}}}
networking.k8s.io/v1/networkpolicies:
  row: {Pod-Selector: app=web}
  object: {spec: {podSelector: *selector}}
  change: {spec: {podSelector: {matchLabels: {app: other}}}}
networking.k8s.io/v1/servicecidrs:
  row: {CIDRs: 192.0.2.0/24}
  object: {spec: {cidrs: [192.0.2.0/24]}}
  immutable: {spec: {cidrs: [198.51.100.0/24]}}
  subresources:
    status: {write: *fullCondition, protectedSince: 36}

node.k8s.io/v1/runtimeclasses:
  row: {Handler: one}
  object: {handler: one}
  immutable: {handler: other}
policy/v1/poddisruptionbudgets:
  row: {Min Available: "1", Max Unavailable: N/A, Allowed Disruptions: 0}
  object: {spec: {minAvailable: 1, selector: *selector}}
  change: {spec: {minAvailable: 50%}}
  subresources:
    status: {write: {status: {disruptedPods: {web: *time}}}}

rbac.authorization.k8s.io/v1/clusterroles: &role
  object: {rules: [{apiGroups: [absent.example.com], resources: [things], verbs: [get]}]}
  change: {rules: [{apiGroups: [absent.example.com], resources: [things], verbs: [list]}]}
rbac.authorization.k8s.io/v1/roles: *role
rbac.authorization.k8s.io/v1/clusterrolebindings: &binding
  row: {Role: ClusterRole/absent, Users: old}
  object: {roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: absent}, subjects: [{kind: User, name: old}]}
  change: {subjects: [{kind: User, name: new}]}
  immutable: {roleRef: {name: other}}
rbac.authorization.k8s.io/v1/rolebindings: *binding

resource.k8s.io/v1/deviceclasses:
  since: 34
  object: {spec: {selectors: [{cel: {expression: "true"}}]}}
  change: {spec: {selectors: [{cel: {expression: "false"}}]}}
resource.k8s.io/v1/devicetaintrules:
  since: 37
  object: {spec: {deviceSelector: {driver: gpu.example.com}, taint: {key: example.com/broken, effect: NoSchedule}}}
  change: {spec: {taint: {effect: NoExecute}}}
  subresources:
    status: {write: *fullCondition}
resource.k8s.io/v1/resourceclaims:
  since: 34
  row: {State: pending}
  object: &claim {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: one}}]}}}
  immutable: &otherClaim {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: other}}]}}}
  subresources:
    status: {write: {status: {allocation: {devices: {results: [{request: gpu, driver: gpu.example.com, pool: one, device: one}]}}}}}
resource.k8s.io/v1/resourceclaimtemplates:
  since: 34
  object: {spec: *claim}
  immutable: {spec: *otherClaim}
resource.k8s.io/v1/resourceslices:
  since: 34
  row: {Driver: gpu.example.com, Pool: one}
  object: {spec: {driver: gpu.example.com, allNodes: true, pool: {name: one, generation: 1, resourceSliceCount: 1}, devices: [{name: old}]}}
  change: {spec: {devices: [{name: new}]}}
  immutable: {spec: {driver: other.example.com}}

scheduling.k8s.io/v1/priorityclasses:
  row: {Value: 7, Global-Default: false, PreemptionPolicy: PreemptLowerPriority}
  object: {value: 7, description: old}
  change: {description: new}
  immutable: {value: 8}

storage.k8s.io/v1/csidrivers:
  row: {AttachRequired: false, PodInfoOnMount: false, StorageCapacity: false, RequiresRepublish: false, Modes: Persistent}
  object: {spec: {attachRequired: false, requiresRepublish: false}}
  change: {spec: {requiresRepublish: true}}
  immutable: {spec: {attachRequired: true}}
storage.k8s.io/v1/csinodes:
  row: {Drivers: 1}
  object: {spec: {drivers: [{name: csi.example.com, nodeID: one}]}}
  immutable: {spec: {drivers: [{name: csi.example.com, nodeID: other}]}}
  subresources:
    # Its only field is behind a feature gate that is off by default.
    status: {since: 37, write: {metadata: {}}}
storage.k8s.io/v1/csistoragecapacities:
  object: {storageClassName: one, capacity: 1Gi}
  change: {capacity: 2Gi}
  immutable: {storageClassName: other}
storage.k8s.io/v1/storageclasses:
  row: {Provisioner: example.com/one, ReclaimPolicy: Delete, VolumeBindingMode: Immediate, AllowVolumeExpansion: false}
  object: {provisioner: example.com/one, allowVolumeExpansion: false}
  change: {allowVolumeExpansion: true}
  immutable: {provisioner: example.com/other}
storage.k8s.io/v1/volumeattachments:
  row: {Attacher: csi.example.com, PV: one, Node: worker, Attached: false}
  object: {spec: {attacher: csi.example.com, nodeName: worker, source: {persistentVolumeName: one}}}
  immutable: {spec: {nodeName: other}}
  subresources:
    status: {write: {status: {attached: true}}}
storage.k8s.io/v1/volumeattributesclasses:
  since: 34
  row: {DriverName: csi.example.com}
  object: {driverName: csi.example.com, parameters: {speed: fast}}
  immutable: {parameters: {speed: slow}}
storagemigration.k8s.io/v1/storageversionmigrations:
  since: 37
  object: {spec: {resource: {group: absent.example.com, resource: things}}}
  immutable: {spec: {resource: {resource: others}}}
  subresources:
    status: {write: {status: {resourceVersion: "1"}}}
