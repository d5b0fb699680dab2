apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: seed}
  spec:
    accessModes: [ReadWriteOnce]
    storageClassName: a
    volumeName: a
    volumeAttributesClassName: a
    selector: {matchLabels: {a: b}}
    resources: {requests: {storage: 1Gi}}
    dataSource: {apiGroup: example.com, kind: Snapshot, name: a}
  status:
    phase: Bound
    accessModes: [ReadWriteOnce]
    capacity: {storage: 1Gi}
    allocatedResources: {storage: 1Gi}
    allocatedResourceStatuses: {storage: ControllerResizeInProgress}
    conditions: [{type: Resizing, status: "True"}]
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: seed}
  spec:
    <<: &volume {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}}
    storageClassName: a
    mountOptions: [ro]
    claimRef: {namespace: a, name: a}
    csi: {driver: csi.example.com, volumeHandle: a, nodeStageSecretRef: &secret {name: a, namespace: a}}
  status: {phase: Bound, lastPhaseTransitionTime: "2020-01-02T03:04:05Z"}
- &pv
  apiVersion: v1
  kind: PersistentVolume
  metadata: {name: seed}
  spec:
    <<: *volume
    local: {path: /a}
    nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: a, operator: In, values: [b]}]}]}}
- {<<: *pv, spec: {<<: *volume, hostPath: {path: /a}}}
- {<<: *pv, spec: {<<: *volume, nfs: {server: nfs.example.com, path: /a}}}
- {<<: *pv, spec: {<<: *volume, iscsi: {targetPortal: 192.0.2.1, iqn: "iqn.2020-01.com.example:a", lun: 1, secretRef: *secret}}}
- {<<: *pv, spec: {<<: *volume, fc: {wwids: [a]}}}
- {<<: *pv, spec: {<<: *volume, azureFile: {secretName: a, shareName: a}}}
- {<<: *pv, spec: {<<: *volume, cephfs: {monitors: [192.0.2.1]}}}
- {<<: *pv, spec: {<<: *volume, cinder: {volumeID: a, secretRef: *secret}}}
- {<<: *pv, spec: {<<: *volume, flexVolume: {driver: example.com/a}}}
- {<<: *pv, spec: {<<: *volume, glusterfs: {endpoints: a, path: a}}}
- {<<: *pv, spec: {<<: *volume, rbd: {monitors: [192.0.2.1], image: a}}}
- {<<: *pv, spec: {<<: *volume, scaleIO: {gateway: a, system: a, volumeName: a, secretRef: *secret}}}
- {<<: *pv, spec: {<<: *volume, storageos: {volumeName: a, secretRef: *secret}}}
- apiVersion: storage.k8s.io/v1
  kind: StorageClass
  metadata: {name: seed}
  provisioner: csi.example.com
  parameters: {a: b}
  volumeBindingMode: WaitForFirstConsumer
  allowedTopologies: [{matchLabelExpressions: [{key: zone, values: [a]}]}]
- apiVersion: storage.k8s.io/v1
  kind: CSIDriver
  metadata: {name: seed}
  spec: {fsGroupPolicy: File, volumeLifecycleModes: [Persistent], tokenRequests: [{audience: a, expirationSeconds: 3600}]}
- apiVersion: storage.k8s.io/v1
  kind: CSINode
  metadata: {name: seed}
  spec: {drivers: [{name: csi.example.com, nodeID: a, topologyKeys: [example.com/zone], allocatable: {count: 5}}]}
- apiVersion: storage.k8s.io/v1
  kind: CSIStorageCapacity
  metadata: {name: seed}
  storageClassName: a
  capacity: 1Gi
  nodeTopology: {matchLabels: {zone: a}}
- apiVersion: storage.k8s.io/v1
  kind: VolumeAttachment
  metadata: {name: seed}
  spec: {attacher: csi.example.com, nodeName: node, source: {persistentVolumeName: a}}
  status: {attached: true, attachmentMetadata: {a: b}, detachError: {message: text}}
- apiVersion: storage.k8s.io/v1
  kind: VolumeAttachment
  metadata: {name: seed}
  spec:
    attacher: csi.example.com
    nodeName: node
    source: {inlineVolumeSpec: {accessModes: [ReadWriteOnce], csi: {driver: csi.example.com, volumeHandle: a}}}
- {apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: seed}, driverName: csi.example.com, parameters: {a: b}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: seed, annotations: {volume.beta.kubernetes.io/storage-class: a}}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: seed, annotations: {volume.beta.kubernetes.io/mount-options: ro}}
  spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, nfs: {server: a, path: /a}}
