apiVersion: v1
kind: List
items:
- apiVersion: resource.k8s.io/v1
  kind: DeviceClass
  metadata: {name: seed}
  spec:
    selectors: &selectors [{cel: {expression: 'device.driver == "gpu.example.com"'}}]
    config: [{opaque: &opaque {driver: gpu.example.com, parameters: {a: b}}}]
- apiVersion: resource.k8s.io/v1
  kind: ResourceClaim
  metadata: {name: seed}
  spec: &claim
    devices:
      requests:
      - {name: a, exactly: {deviceClassName: a, allocationMode: ExactCount, count: 2, selectors: *selectors}}
      - {name: b, firstAvailable: [{name: c, deviceClassName: a, allocationMode: All}]}
      constraints: [{requests: [a, b/c], matchAttribute: example.com/a}]
      config: [{requests: [a], opaque: *opaque}]
  status:
    allocation:
      devices:
        results: [{request: a, driver: gpu.example.com, pool: a, device: a}]
        config: [{source: FromClaim, requests: [a], opaque: *opaque}]
      nodeSelector: &nodes {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In, values: [b]}]}]}
    reservedFor: [{resource: pods, name: a, uid: a}]
    devices:
    - {driver: gpu.example.com, pool: a, device: a, data: {a: b}, networkData: {interfaceName: a, ips: [192.0.2.1/24]}}
- apiVersion: resource.k8s.io/v1
  kind: ResourceClaimTemplate
  metadata: {name: seed}
  spec: {metadata: {labels: {a: b}}, spec: *claim}
- apiVersion: resource.k8s.io/v1
  kind: ResourceSlice
  metadata: {name: seed}
  spec:
    driver: gpu.example.com
    nodeName: node
    pool: &pool {name: a, generation: 1, resourceSliceCount: 1}
    devices:
    - name: a
      attributes: {a: {int: 1}, b: {bool: true}, example.com/c: {string: a}, d: {version: 1.2.3}}
      capacity: {memory: {value: 1Gi}}
- {apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: seed}, spec: {driver: gpu.example.com, nodeSelector: *nodes, pool: *pool}}
- apiVersion: resource.k8s.io/v1
  kind: DeviceTaintRule
  metadata: {name: seed}
  spec: {deviceSelector: {driver: gpu.example.com, pool: a, device: a}, taint: {key: example.com/a, value: b, effect: NoSchedule}}
