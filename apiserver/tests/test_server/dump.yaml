# Recorded from kube-apiserver 1.34.3 with its controller manager and scheduler:
#   kubectl get namespace shop -o yaml
#   kubectl get all,controllerrevisions,endpointslices,configmaps,serviceaccounts,pvc,pv -n shop -o yaml
apiVersion: v1
kind: Namespace
metadata:
  creationTimestamp: "2027-01-01T18:23:21Z"
  labels:
    kubernetes.io/metadata.name: shop
  name: shop
  resourceVersion: "198"
  uid: f27fab04-b816-44b4-8bda-b42f78233371
spec:
  finalizers:
  - kubernetes
status:
  phase: Active
---
apiVersion: v1
items:
- apiVersion: v1
  kind: Pod
  metadata:
    creationTimestamp: "2027-01-01T18:23:34Z"
    generateName: db-
    generation: 1
    labels:
      app: db
      apps.kubernetes.io/pod-index: "0"
      controller-revision-hash: db-b768747c
      statefulset.kubernetes.io/pod-name: db-0
    name: db-0
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: StatefulSet
      name: db
      uid: dc1fbf52-841c-40d2-8e6e-cb4158a9ac85
    resourceVersion: "381"
    uid: 0d6b1908-e1dc-40c3-8e46-86ffda21b0c3
  spec:
    containers:
    - image: example.com/db:1
      imagePullPolicy: IfNotPresent
      name: main
      resources: {}
      terminationMessagePath: /dev/termination-log
      terminationMessagePolicy: File
      volumeMounts:
      - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
        name: kube-api-access-vpvbd
        readOnly: true
    dnsPolicy: ClusterFirst
    enableServiceLinks: true
    hostname: db-0
    nodeName: node-1
    preemptionPolicy: PreemptLowerPriority
    priority: 0
    restartPolicy: Always
    schedulerName: default-scheduler
    securityContext: {}
    serviceAccount: default
    serviceAccountName: default
    terminationGracePeriodSeconds: 30
    tolerations:
    - effect: NoExecute
      key: node.kubernetes.io/not-ready
      operator: Exists
      tolerationSeconds: 300
    - effect: NoExecute
      key: node.kubernetes.io/unreachable
      operator: Exists
      tolerationSeconds: 300
    volumes:
    - name: data
      persistentVolumeClaim:
        claimName: data-db-0
    - name: kube-api-access-vpvbd
      projected:
        defaultMode: 420
        sources:
        - serviceAccountToken:
            expirationSeconds: 3607
            path: token
        - configMap:
            items:
            - key: ca.crt
              path: ca.crt
            name: kube-root-ca.crt
        - downwardAPI:
            items:
            - fieldRef:
                apiVersion: v1
                fieldPath: metadata.namespace
              path: namespace
  status:
    conditions:
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:49Z"
      status: "True"
      type: Initialized
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:49Z"
      status: "True"
      type: ContainersReady
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:49Z"
      status: "True"
      type: Ready
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:49Z"
      status: "True"
      type: PodScheduled
    containerStatuses:
    - image: example.com/db:1
      imageID: ""
      lastState: {}
      name: main
      ready: true
      restartCount: 0
      started: true
      state:
        running:
          startedAt: "2027-01-01T18:23:49Z"
    hostIP: 127.0.0.1
    phase: Running
    podIP: 198.18.0.5
    podIPs:
    - ip: 198.18.0.5
    qosClass: BestEffort
    startTime: "2027-01-01T18:23:49Z"
- apiVersion: v1
  kind: Pod
  metadata:
    creationTimestamp: "2027-01-01T18:23:34Z"
    generateName: report-1-
    generation: 1
    labels:
      batch.kubernetes.io/controller-uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
      batch.kubernetes.io/job-name: report-1
      controller-uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
      job-name: report-1
    name: report-1-f5zj5
    namespace: shop
    ownerReferences:
    - apiVersion: batch/v1
      blockOwnerDeletion: true
      controller: true
      kind: Job
      name: report-1
      uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
    resourceVersion: "346"
    uid: 22be1117-6c4e-41a1-88eb-6feb45e7aa56
  spec:
    containers:
    - image: example.com/report:1
      imagePullPolicy: IfNotPresent
      name: main
      resources: {}
      terminationMessagePath: /dev/termination-log
      terminationMessagePolicy: File
      volumeMounts:
      - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
        name: kube-api-access-ghhc7
        readOnly: true
    dnsPolicy: ClusterFirst
    enableServiceLinks: true
    nodeName: node-1
    preemptionPolicy: PreemptLowerPriority
    priority: 0
    restartPolicy: Never
    schedulerName: default-scheduler
    securityContext: {}
    serviceAccount: default
    serviceAccountName: default
    terminationGracePeriodSeconds: 30
    tolerations:
    - effect: NoExecute
      key: node.kubernetes.io/not-ready
      operator: Exists
      tolerationSeconds: 300
    - effect: NoExecute
      key: node.kubernetes.io/unreachable
      operator: Exists
      tolerationSeconds: 300
    volumes:
    - name: kube-api-access-ghhc7
      projected:
        defaultMode: 420
        sources:
        - serviceAccountToken:
            expirationSeconds: 3607
            path: token
        - configMap:
            items:
            - key: ca.crt
              path: ca.crt
            name: kube-root-ca.crt
        - downwardAPI:
            items:
            - fieldRef:
                apiVersion: v1
                fieldPath: metadata.namespace
              path: namespace
  status:
    conditions:
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:35Z"
      status: "True"
      type: Initialized
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:35Z"
      status: "False"
      type: ContainersReady
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:35Z"
      status: "False"
      type: Ready
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:34Z"
      status: "True"
      type: PodScheduled
    containerStatuses:
    - image: example.com/report:1
      imageID: ""
      lastState: {}
      name: main
      ready: false
      restartCount: 0
      started: false
      state:
        terminated:
          exitCode: 0
          finishedAt: "2027-01-01T18:23:35Z"
          reason: Completed
          startedAt: "2027-01-01T18:23:35Z"
    hostIP: 127.0.0.1
    phase: Succeeded
    podIP: 198.18.0.2
    podIPs:
    - ip: 198.18.0.2
    qosClass: BestEffort
    startTime: "2027-01-01T18:23:34Z"
- apiVersion: v1
  kind: Pod
  metadata:
    creationTimestamp: "2027-01-01T18:23:34Z"
    generateName: web-79cdf5d55d-
    generation: 1
    labels:
      app: web
      pod-template-hash: 79cdf5d55d
    name: web-79cdf5d55d-xk8zk
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: ReplicaSet
      name: web-79cdf5d55d
      uid: 39c85b65-f3f2-45c2-ba10-efab0d8694ce
    resourceVersion: "336"
    uid: 5f3888ba-d80c-4126-8fe2-d62f1a770761
  spec:
    containers:
    - image: example.com/web:1
      imagePullPolicy: IfNotPresent
      name: main
      resources: {}
      terminationMessagePath: /dev/termination-log
      terminationMessagePolicy: File
      volumeMounts:
      - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
        name: kube-api-access-kvrs6
        readOnly: true
    dnsPolicy: ClusterFirst
    enableServiceLinks: true
    nodeName: node-2
    preemptionPolicy: PreemptLowerPriority
    priority: 0
    restartPolicy: Always
    schedulerName: default-scheduler
    securityContext: {}
    serviceAccount: web
    serviceAccountName: web
    terminationGracePeriodSeconds: 30
    tolerations:
    - effect: NoExecute
      key: node.kubernetes.io/not-ready
      operator: Exists
      tolerationSeconds: 300
    - effect: NoExecute
      key: node.kubernetes.io/unreachable
      operator: Exists
      tolerationSeconds: 300
    volumes:
    - name: kube-api-access-kvrs6
      projected:
        defaultMode: 420
        sources:
        - serviceAccountToken:
            expirationSeconds: 3607
            path: token
        - configMap:
            items:
            - key: ca.crt
              path: ca.crt
            name: kube-root-ca.crt
        - downwardAPI:
            items:
            - fieldRef:
                apiVersion: v1
                fieldPath: metadata.namespace
              path: namespace
  status:
    conditions:
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:35Z"
      status: "True"
      type: Initialized
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:35Z"
      status: "True"
      type: ContainersReady
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:35Z"
      status: "True"
      type: Ready
    - lastProbeTime: null
      lastTransitionTime: "2027-01-01T18:23:35Z"
      status: "True"
      type: PodScheduled
    containerStatuses:
    - image: example.com/web:1
      imageID: ""
      lastState: {}
      name: main
      ready: true
      restartCount: 0
      started: true
      state:
        running:
          startedAt: "2027-01-01T18:23:35Z"
    hostIP: 127.0.0.1
    phase: Running
    podIP: 198.18.0.3
    podIPs:
    - ip: 198.18.0.3
    qosClass: BestEffort
    startTime: "2027-01-01T18:23:35Z"
- apiVersion: v1
  kind: Service
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"v1","kind":"Service","metadata":{"annotations":{},"name":"web","namespace":"shop"},"spec":{"ports":[{"port":80}],"selector":{"app":"web"},"type":"NodePort"}}
    creationTimestamp: "2027-01-01T18:23:24Z"
    name: web
    namespace: shop
    resourceVersion: "204"
    uid: a7ee17df-aea7-49ad-9686-b4138ac05938
  spec:
    clusterIP: 10.0.72.166
    clusterIPs:
    - 10.0.72.166
    externalTrafficPolicy: Cluster
    internalTrafficPolicy: Cluster
    ipFamilies:
    - IPv4
    ipFamilyPolicy: SingleStack
    ports:
    - nodePort: 32003
      port: 80
      protocol: TCP
      targetPort: 80
    selector:
      app: web
    sessionAffinity: None
    type: NodePort
  status:
    loadBalancer: {}
- apiVersion: apps/v1
  kind: Deployment
  metadata:
    annotations:
      deployment.kubernetes.io/revision: "1"
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"apps/v1","kind":"Deployment","metadata":{"annotations":{},"name":"web","namespace":"shop"},"spec":{"selector":{"matchLabels":{"app":"web"}},"template":{"metadata":{"labels":{"app":"web"}},"spec":{"containers":[{"image":"example.com/web:1","name":"main"}],"serviceAccountName":"web"}}}}
    creationTimestamp: "2027-01-01T18:23:24Z"
    generation: 1
    name: web
    namespace: shop
    resourceVersion: "343"
    uid: 0ad1ca6e-05f5-48b9-8176-1a9eaad1adf8
  spec:
    progressDeadlineSeconds: 600
    replicas: 1
    revisionHistoryLimit: 10
    selector:
      matchLabels:
        app: web
    strategy:
      rollingUpdate:
        maxSurge: 25%
        maxUnavailable: 25%
      type: RollingUpdate
    template:
      metadata:
        labels:
          app: web
      spec:
        containers:
        - image: example.com/web:1
          imagePullPolicy: IfNotPresent
          name: main
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
        dnsPolicy: ClusterFirst
        restartPolicy: Always
        schedulerName: default-scheduler
        securityContext: {}
        serviceAccount: web
        serviceAccountName: web
        terminationGracePeriodSeconds: 30
  status:
    availableReplicas: 1
    conditions:
    - lastTransitionTime: "2027-01-01T18:23:35Z"
      lastUpdateTime: "2027-01-01T18:23:35Z"
      message: Deployment has minimum availability.
      reason: MinimumReplicasAvailable
      status: "True"
      type: Available
    - lastTransitionTime: "2027-01-01T18:23:34Z"
      lastUpdateTime: "2027-01-01T18:23:35Z"
      message: ReplicaSet "web-79cdf5d55d" has successfully progressed.
      reason: NewReplicaSetAvailable
      status: "True"
      type: Progressing
    observedGeneration: 1
    readyReplicas: 1
    replicas: 1
    updatedReplicas: 1
- apiVersion: apps/v1
  kind: ReplicaSet
  metadata:
    annotations:
      deployment.kubernetes.io/desired-replicas: "1"
      deployment.kubernetes.io/max-replicas: "2"
      deployment.kubernetes.io/revision: "1"
    creationTimestamp: "2027-01-01T18:23:34Z"
    generation: 1
    labels:
      app: web
      pod-template-hash: 79cdf5d55d
    name: web-79cdf5d55d
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: Deployment
      name: web
      uid: 0ad1ca6e-05f5-48b9-8176-1a9eaad1adf8
    resourceVersion: "342"
    uid: 39c85b65-f3f2-45c2-ba10-efab0d8694ce
  spec:
    replicas: 1
    selector:
      matchLabels:
        app: web
        pod-template-hash: 79cdf5d55d
    template:
      metadata:
        labels:
          app: web
          pod-template-hash: 79cdf5d55d
      spec:
        containers:
        - image: example.com/web:1
          imagePullPolicy: IfNotPresent
          name: main
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
        dnsPolicy: ClusterFirst
        restartPolicy: Always
        schedulerName: default-scheduler
        securityContext: {}
        serviceAccount: web
        serviceAccountName: web
        terminationGracePeriodSeconds: 30
  status:
    availableReplicas: 1
    fullyLabeledReplicas: 1
    observedGeneration: 1
    readyReplicas: 1
    replicas: 1
- apiVersion: apps/v1
  kind: StatefulSet
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"apps/v1","kind":"StatefulSet","metadata":{"annotations":{},"name":"db","namespace":"shop"},"spec":{"selector":{"matchLabels":{"app":"db"}},"template":{"metadata":{"labels":{"app":"db"}},"spec":{"containers":[{"image":"example.com/db:1","name":"main"}]}},"volumeClaimTemplates":[{"metadata":{"name":"data"},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}},"storageClassName":"manual"}}]}}
    creationTimestamp: "2027-01-01T18:23:24Z"
    generation: 1
    name: db
    namespace: shop
    resourceVersion: "382"
    uid: dc1fbf52-841c-40d2-8e6e-cb4158a9ac85
  spec:
    persistentVolumeClaimRetentionPolicy:
      whenDeleted: Retain
      whenScaled: Retain
    podManagementPolicy: OrderedReady
    replicas: 1
    revisionHistoryLimit: 10
    selector:
      matchLabels:
        app: db
    serviceName: ""
    template:
      metadata:
        labels:
          app: db
      spec:
        containers:
        - image: example.com/db:1
          imagePullPolicy: IfNotPresent
          name: main
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
        dnsPolicy: ClusterFirst
        restartPolicy: Always
        schedulerName: default-scheduler
        securityContext: {}
        terminationGracePeriodSeconds: 30
    updateStrategy:
      rollingUpdate:
        partition: 0
      type: RollingUpdate
    volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes:
        - ReadWriteOnce
        resources:
          requests:
            storage: 1Gi
        storageClassName: manual
        volumeMode: Filesystem
      status:
        phase: Pending
  status:
    availableReplicas: 1
    collisionCount: 0
    currentReplicas: 1
    currentRevision: db-b768747c
    observedGeneration: 1
    readyReplicas: 1
    replicas: 1
    updateRevision: db-b768747c
    updatedReplicas: 1
- apiVersion: batch/v1
  kind: CronJob
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"batch/v1","kind":"CronJob","metadata":{"annotations":{},"name":"report","namespace":"shop"},"spec":{"jobTemplate":{"spec":{"template":{"spec":{"containers":[{"image":"example.com/report:1","name":"main"}],"restartPolicy":"Never"}}}},"schedule":"0 0 1 1 *","suspend":true}}
    creationTimestamp: "2027-01-01T18:23:24Z"
    generation: 1
    name: report
    namespace: shop
    resourceVersion: "348"
    uid: a0ab8f3d-28b4-4074-83b2-dc57bd4fe265
  spec:
    concurrencyPolicy: Allow
    failedJobsHistoryLimit: 1
    jobTemplate:
      metadata: {}
      spec:
        template:
          metadata: {}
          spec:
            containers:
            - image: example.com/report:1
              imagePullPolicy: IfNotPresent
              name: main
              resources: {}
              terminationMessagePath: /dev/termination-log
              terminationMessagePolicy: File
            dnsPolicy: ClusterFirst
            restartPolicy: Never
            schedulerName: default-scheduler
            securityContext: {}
            terminationGracePeriodSeconds: 30
    schedule: 0 0 1 1 *
    successfulJobsHistoryLimit: 3
    suspend: true
  status:
    lastSuccessfulTime: "2027-01-01T18:23:35Z"
- apiVersion: batch/v1
  kind: Job
  metadata:
    annotations:
      cronjob.kubernetes.io/instantiate: manual
    creationTimestamp: "2027-01-01T18:23:24Z"
    generation: 1
    labels:
      batch.kubernetes.io/controller-uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
      batch.kubernetes.io/job-name: report-1
      controller-uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
      job-name: report-1
    name: report-1
    namespace: shop
    ownerReferences:
    - apiVersion: batch/v1
      controller: true
      kind: CronJob
      name: report
      uid: a0ab8f3d-28b4-4074-83b2-dc57bd4fe265
    resourceVersion: "347"
    uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
  spec:
    backoffLimit: 6
    completionMode: NonIndexed
    completions: 1
    manualSelector: false
    parallelism: 1
    podReplacementPolicy: TerminatingOrFailed
    selector:
      matchLabels:
        batch.kubernetes.io/controller-uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
    suspend: false
    template:
      metadata:
        labels:
          batch.kubernetes.io/controller-uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
          batch.kubernetes.io/job-name: report-1
          controller-uid: 24bf6bd7-6b26-44df-a1f7-d1b562ad01b3
          job-name: report-1
      spec:
        containers:
        - image: example.com/report:1
          imagePullPolicy: IfNotPresent
          name: main
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
        dnsPolicy: ClusterFirst
        restartPolicy: Never
        schedulerName: default-scheduler
        securityContext: {}
        terminationGracePeriodSeconds: 30
  status:
    completionTime: "2027-01-01T18:23:35Z"
    conditions:
    - lastProbeTime: "2027-01-01T18:23:35Z"
      lastTransitionTime: "2027-01-01T18:23:35Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: SuccessCriteriaMet
    - lastProbeTime: "2027-01-01T18:23:35Z"
      lastTransitionTime: "2027-01-01T18:23:35Z"
      message: Reached expected number of succeeded pods
      reason: CompletionsReached
      status: "True"
      type: Complete
    ready: 0
    startTime: "2027-01-01T18:23:33Z"
    succeeded: 1
    terminating: 0
    uncountedTerminatedPods: {}
- apiVersion: apps/v1
  data:
    spec:
      template:
        $patch: replace
        metadata:
          labels:
            app: db
        spec:
          containers:
          - image: example.com/db:1
            imagePullPolicy: IfNotPresent
            name: main
            resources: {}
            terminationMessagePath: /dev/termination-log
            terminationMessagePolicy: File
          dnsPolicy: ClusterFirst
          restartPolicy: Always
          schedulerName: default-scheduler
          securityContext: {}
          terminationGracePeriodSeconds: 30
  kind: ControllerRevision
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"apps/v1","kind":"StatefulSet","metadata":{"annotations":{},"name":"db","namespace":"shop"},"spec":{"selector":{"matchLabels":{"app":"db"}},"template":{"metadata":{"labels":{"app":"db"}},"spec":{"containers":[{"image":"example.com/db:1","name":"main"}]}},"volumeClaimTemplates":[{"metadata":{"name":"data"},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}},"storageClassName":"manual"}}]}}
    creationTimestamp: "2027-01-01T18:23:34Z"
    labels:
      app: db
      controller.kubernetes.io/hash: b768747c
    name: db-b768747c
    namespace: shop
    ownerReferences:
    - apiVersion: apps/v1
      blockOwnerDeletion: true
      controller: true
      kind: StatefulSet
      name: db
      uid: dc1fbf52-841c-40d2-8e6e-cb4158a9ac85
    resourceVersion: "292"
    uid: d233aed0-58cd-4161-9d52-2c958c3aa79a
  revision: 1
- addressType: IPv4
  apiVersion: discovery.k8s.io/v1
  endpoints:
  - addresses:
    - 198.18.0.3
    conditions:
      ready: true
      serving: true
      terminating: false
    nodeName: node-2
    targetRef:
      kind: Pod
      name: web-79cdf5d55d-xk8zk
      namespace: shop
      uid: 5f3888ba-d80c-4126-8fe2-d62f1a770761
  kind: EndpointSlice
  metadata:
    annotations:
      endpoints.kubernetes.io/last-change-trigger-time: "2027-01-01T18:23:35Z"
    creationTimestamp: "2027-01-01T18:23:34Z"
    generateName: web-
    generation: 2
    labels:
      endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io
      kubernetes.io/service-name: web
    name: web-z97z5
    namespace: shop
    ownerReferences:
    - apiVersion: v1
      blockOwnerDeletion: true
      controller: true
      kind: Service
      name: web
      uid: a7ee17df-aea7-49ad-9686-b4138ac05938
    resourceVersion: "339"
    uid: 1e06c113-1a45-4a45-9450-a2f59c3b12c1
  ports:
  - name: ""
    port: 80
    protocol: TCP
- apiVersion: v1
  data:
    ca.crt: |
      -----BEGIN CERTIFICATE-----
      MIIDDTCCAfWgAwIBAgIUCz66SX0CoA8z6/CFnTFeHyRjJvAwDQYJKoZIhvcNAQEL
      BQAwFjEUMBIGA1UEAwwLc2NlbmFyaW8tY2EwHhcNMjcwMTAxMTgyMzIzWhcNMjcw
      MTAzMTgyMzIzWjAWMRQwEgYDVQQDDAtzY2VuYXJpby1jYTCCASIwDQYJKoZIhvcN
      AQEBBQADggEPADCCAQoCggEBALHeD4DXlchsJu6SE4pU9UfTB7r5RHqgoCM7TxIB
      VsTO2S9OrP1rS89W547aAN3l1iFbvNpqOI0YtqnC+0DU/gf8FonuJ3QJRCHFzVbj
      2hSYyTDx+Z1YsgZnMXy6k3LbKUsdwRggn2IxEidu7UqS3z3iDTyQwAN7MlhtYW/E
      nIX/fIeNTcMIavRVU6f1fWPVyhNvLfPwjdUpwE/pieunPr/j9NWgtEuP3yRC25rj
      BAUPeMZQsJxaWoe+2tT7InsRcn1jDqq655hD3u9VwJ9QcKkd6/cIppRiPIyuD3Mo
      DAaBfUNxkRO+o5/VoLI9rBxdnT148oLDIjrsbZa+Yg2CIksCAwEAAaNTMFEwHQYD
      VR0OBBYEFPejUT3ejvUc2ynaeslReelBio+cMB8GA1UdIwQYMBaAFPejUT3ejvUc
      2ynaeslReelBio+cMA8GA1UdEwEB/wQFMAMBAf8wDQYJKoZIhvcNAQELBQADggEB
      ABFF0lEkTlEMhGFQaHuEkZ87Rfg8mZhHN6l5bFSXWbne30atsVZDey0YYC49NYJX
      gDv5QH1IgCIKpmurVw/SHJsAiixLHwq1AfHhe5+c4yIi/e40/H+g2/cvgwiNOU0t
      71JcN/8ln/1hG4q9H0aa4iUAMM0oE3zzhIqNzHB4TLAJsPRda0KxZYXXzDKcI8Hn
      QEjhQ5VWoiWNhXeATk75dSbn/fbObzZ+3fAgoMG2hgNF8ixX8bBAXK5GX18s66hN
      GW+MVZLLQTML5bEP246S76EkD6ztFJ7otzkoKPog029cYLteS+yJZu54zp4FMR6E
      4M1/shHltoeTLgqUXnjDjNg=
      -----END CERTIFICATE-----
  kind: ConfigMap
  metadata:
    annotations:
      kubernetes.io/description: Contains a CA bundle that can be used to verify the
        kube-apiserver when using internal endpoints such as the internal service
        IP or kubernetes.default.svc. No other usage is guaranteed across distributions
        of Kubernetes clusters.
    creationTimestamp: "2027-01-01T18:23:34Z"
    name: kube-root-ca.crt
    namespace: shop
    resourceVersion: "282"
    uid: 9b926609-5d83-493f-ba80-b711b58fa7e0
- apiVersion: v1
  kind: ServiceAccount
  metadata:
    creationTimestamp: "2027-01-01T18:23:34Z"
    name: default
    namespace: shop
    resourceVersion: "286"
    uid: d1efe615-7fc3-43d7-b67c-f580ed4de060
- apiVersion: v1
  kind: ServiceAccount
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"v1","kind":"ServiceAccount","metadata":{"annotations":{},"name":"web","namespace":"shop"}}
    creationTimestamp: "2027-01-01T18:23:24Z"
    name: web
    namespace: shop
    resourceVersion: "199"
    uid: d9a3dd68-41b6-44fb-ba3b-723ce1969fe6
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    annotations:
      pv.kubernetes.io/bind-completed: "yes"
      pv.kubernetes.io/bound-by-controller: "yes"
    creationTimestamp: "2027-01-01T18:23:34Z"
    finalizers:
    - kubernetes.io/pvc-protection
    labels:
      app: db
    name: data-db-0
    namespace: shop
    resourceVersion: "379"
    uid: 110f7ce5-f297-4e79-b9ec-cde93d3a5c37
  spec:
    accessModes:
    - ReadWriteOnce
    resources:
      requests:
        storage: 1Gi
    storageClassName: manual
    volumeMode: Filesystem
    volumeName: disk
  status:
    accessModes:
    - ReadWriteOnce
    capacity:
      storage: 1Gi
    phase: Bound
- apiVersion: v1
  kind: PersistentVolume
  metadata:
    annotations:
      kubectl.kubernetes.io/last-applied-configuration: |
        {"apiVersion":"v1","kind":"PersistentVolume","metadata":{"annotations":{},"name":"disk"},"spec":{"accessModes":["ReadWriteOnce"],"capacity":{"storage":"1Gi"},"hostPath":{"path":"/data"},"storageClassName":"manual"}}
      pv.kubernetes.io/bound-by-controller: "yes"
    creationTimestamp: "2027-01-01T18:23:24Z"
    finalizers:
    - kubernetes.io/pv-protection
    name: disk
    resourceVersion: "376"
    uid: 3691edd2-1374-4bc6-97e0-a025921c5597
  spec:
    accessModes:
    - ReadWriteOnce
    capacity:
      storage: 1Gi
    claimRef:
      apiVersion: v1
      kind: PersistentVolumeClaim
      name: data-db-0
      namespace: shop
      resourceVersion: "293"
      uid: 110f7ce5-f297-4e79-b9ec-cde93d3a5c37
    hostPath:
      path: /data
      type: ""
    persistentVolumeReclaimPolicy: Retain
    storageClassName: manual
    volumeMode: Filesystem
  status:
    lastPhaseTransitionTime: "2027-01-01T18:23:48Z"
    phase: Bound
kind: List
metadata:
  resourceVersion: ""
