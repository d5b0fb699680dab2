# What these pods have is also put into the pod templates of other kinds.
apiVersion: v1
kind: Pod
metadata:
  name: seed
  labels: {app: seed}
  annotations: {example.com/note: text}
  finalizers: [example.com/hold]
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: owner, uid: owner-uid, controller: true}]
spec:
  nodeName: node
  activeDeadlineSeconds: 600
  terminationGracePeriodSeconds: 20
  hostname: host
  subdomain: domain
  hostAliases: [{ip: 192.0.2.1, hostnames: [alias.example.com]}]
  dnsPolicy: None
  dnsConfig: {nameservers: [192.0.2.53], searches: [example.com], options: [{name: ndots, value: "2"}]}
  imagePullSecrets: [{name: registry}]
  readinessGates: [{conditionType: example.com/ready}]
  resourceClaims: [{name: gpu, resourceClaimName: claim}, {name: nic, resourceClaimTemplateName: template}]
  securityContext:
    runAsUser: 1000
    fsGroup: 2000
    fsGroupChangePolicy: Always
    supplementalGroups: [3000]
    sysctls: [{name: kernel.shm_rmid_forced, value: "1"}]
    seccompProfile: {type: Localhost, localhostProfile: profile.json}
    appArmorProfile: {type: Localhost, localhostProfile: profile}
  initContainers:
  - {name: init, image: image}
  - {name: sidecar, image: image, restartPolicy: Always, startupProbe: {grpc: {port: 9000}}}
  containers:
  - name: main
    image: example.com/image:1
    command: [run]
    ports: [{name: http, containerPort: 80, hostPort: 8080, protocol: TCP}]
    env:
    - {name: A, value: a}
    - {name: B, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
    - {name: C, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
    - {name: D, valueFrom: {configMapKeyRef: {name: map, key: key}}}
    - {name: E, valueFrom: {secretKeyRef: {name: secret, key: key}}}
    envFrom: [{prefix: P_, configMapRef: {name: map}}, {secretRef: {name: secret}}]
    resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: "1", memory: 128Mi}, claims: [{name: gpu}]}
    resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]
    volumeMounts: [{name: scratch, mountPath: /scratch, subPath: a}, {name: scratch, mountPath: /b, readOnly: true, recursiveReadOnly: Enabled}]
    volumeDevices: [{name: block, devicePath: /dev/block}]
    livenessProbe: {httpGet: {path: /, port: http, httpHeaders: [{name: X-A, value: a}]}}
    readinessProbe: {tcpSocket: {port: 80}, successThreshold: 2}
    startupProbe: {exec: {command: [check]}}
    lifecycle: {postStart: {exec: {command: [start]}}, preStop: {sleep: {seconds: 5}}}
    securityContext: {allowPrivilegeEscalation: false, capabilities: {add: [NET_BIND_SERVICE], drop: [ALL]}}
  volumes:
  - {name: scratch, emptyDir: {sizeLimit: 1Gi}}
  - {name: block, persistentVolumeClaim: {claimName: claim}}
status:
  phase: Running
  conditions: [{type: Ready, status: "True", lastTransitionTime: &time "2020-01-02T03:04:05Z"}]
  hostIP: 192.0.2.2
  hostIPs: [{ip: 192.0.2.2}]
  podIP: 192.0.2.3
  podIPs: [{ip: 192.0.2.3}, {ip: "2001:db8::3"}]
  qosClass: Burstable
  resourceClaimStatuses: [{name: nic, resourceClaimName: claim}]
  initContainerStatuses:
  - {name: init, image: image, imageID: id, ready: true, restartCount: 0, state: {terminated: {exitCode: 0}}}
  containerStatuses:
  - {name: main, image: image, imageID: id, ready: true, restartCount: 1, state: {running: {startedAt: *time}}}
---
apiVersion: v1
kind: Pod
metadata: {name: seed}
spec:
  os: {name: linux}
  restartPolicy: Never
  containers: [{name: main, image: image}]
  resources: {requests: {cpu: "1"}, limits: {cpu: "2", memory: 1Gi}}
  schedulingGates: [{name: example.com/gate}]
  nodeSelector: {zone: a}
  tolerations:
  - {key: a, operator: Equal, value: b, effect: NoSchedule}
  - {key: c, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
  topologySpreadConstraints:
  - {maxSkew: 1, minDomains: 2, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: seed}}, matchLabelKeys: [hash]}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
        - matchExpressions: [{key: zone, operator: In, values: [a]}]
          matchFields: [{key: metadata.name, operator: In, values: [node]}]
      preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 1, preference: {matchExpressions: [{key: size, operator: Gt, values: ["1"]}]}}
    podAffinity: &affinity
      requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: zone, namespaces: [a], matchLabelKeys: [hash], labelSelector: {matchExpressions: [{key: app, operator: In, values: [a]}]}}
      preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 1, podAffinityTerm: {topologyKey: zone, labelSelector: {}, namespaceSelector: {}}}
    podAntiAffinity: *affinity
---
apiVersion: v1
kind: Pod
metadata: {name: seed}
spec:
  serviceAccountName: account
  containers: [{name: main, image: image}]
  volumes:
  - {name: a, hostPath: {path: /a, type: Directory}}
  - {name: b, secret: {secretName: secret, items: &items [{key: key, path: a, mode: 256}]}}
  - {name: c, configMap: {name: map, items: *items}}
  - name: d
    downwardAPI: &downward
      items:
      - {path: labels, fieldRef: {fieldPath: metadata.labels}}
      - {path: cpu, resourceFieldRef: {containerName: main, resource: limits.cpu}}
  - name: e
    projected:
      sources:
      - secret: {name: secret, items: *items}
      - configMap: {name: map}
      - downwardAPI: *downward
      - serviceAccountToken: {path: token, audience: a, expirationSeconds: 3600}
  - {name: f, csi: {driver: csi.example.com, nodePublishSecretRef: {name: secret}}}
  - {name: g, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}
  - {name: h, nfs: {server: nfs.example.com, path: /a}}
  - {name: i, iscsi: {targetPortal: 192.0.2.1, iqn: "iqn.2020-01.com.example:a", lun: 1}}
  - {name: j, fc: {targetWWNs: [a], lun: 1}}
  - {name: k, awsElasticBlockStore: {volumeID: a, partition: 1}}
  - {name: l, gcePersistentDisk: {pdName: a, partition: 1}}
  - {name: m, azureDisk: {diskName: a, diskURI: /subscriptions/a, kind: Managed}}
  - {name: nn, azureFile: {secretName: secret, shareName: a}}
  - {name: o, cephfs: {monitors: [192.0.2.1]}}
  - {name: p, cinder: {volumeID: a, secretRef: {name: secret}}}
  - {name: q, flexVolume: {driver: example.com/a, options: {a: b}}}
  - {name: r, flocker: {datasetName: a}}
  - {name: s, gitRepo: {repository: a, directory: a}}
  - {name: t, glusterfs: {endpoints: a, path: a}}
  - {name: u, photonPersistentDisk: {pdID: a}}
  - {name: v, portworxVolume: {volumeID: a}}
  - {name: w, quobyte: {registry: "example.com:1", volume: a}}
  - {name: x, rbd: {monitors: [192.0.2.1], image: a}}
  - {name: yy, scaleIO: {gateway: a, system: a, volumeName: a, secretRef: {name: secret}}}
  - {name: z, storageos: {volumeName: a}}
  - {name: zz, vsphereVolume: {volumePath: a}}
---
apiVersion: v1
kind: Pod
metadata: {name: seed}
spec:
  os: {name: windows}
  hostNetwork: true
  securityContext: {windowsOptions: {hostProcess: true, runAsUserName: user, gmsaCredentialSpecName: spec}}
  containers: [{name: main, image: image, ports: [{containerPort: 80}]}]
---
apiVersion: v1
kind: PodTemplate
metadata: {name: seed}
template: {spec: {containers: [{name: main, image: image}]}}
---
apiVersion: v1
kind: Pod
metadata:
  name: seed
  annotations:
    seccomp.security.alpha.kubernetes.io/pod: runtime/default
    container.seccomp.security.alpha.kubernetes.io/main: localhost/a
    container.apparmor.security.beta.kubernetes.io/main: localhost/a
spec:
  securityContext: {seccompProfile: {type: RuntimeDefault}}
  containers:
  - name: main
    image: image
    securityContext: {seccompProfile: {type: Localhost, localhostProfile: a}, appArmorProfile: {type: Localhost, localhostProfile: a}}
