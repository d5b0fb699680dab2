apiVersion: v1
kind: List
items:
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: seed}
  spec:
    replicas: 2
    minReadySeconds: 5
    selector: &selector {matchLabels: {app: seed}}
    strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 10%}}
    template: &template
      metadata: {labels: {app: seed}}
      spec: {containers: [{name: main, image: image}]}
  status:
    replicas: 2
    readyReplicas: 1
    availableReplicas: 1
    collisionCount: 1
    conditions: [{type: Available, status: "True"}]
- apiVersion: apps/v1
  kind: ReplicaSet
  metadata: {name: seed}
  spec: {replicas: 2, selector: *selector, template: *template}
  status: {replicas: 2, readyReplicas: 1}
- apiVersion: v1
  kind: ReplicationController
  metadata: {name: seed}
  spec: {replicas: 2, selector: {app: seed}, template: *template}
  status: {replicas: 2, readyReplicas: 1}
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: seed}
  spec:
    selector: *selector
    template: *template
    updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  status: {currentNumberScheduled: 1, desiredNumberScheduled: 1, numberMisscheduled: 0, numberReady: 1, collisionCount: 1}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: seed}
  spec:
    serviceName: seed
    selector: *selector
    template: *template
    ordinals: {start: 1}
    updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
  status: {replicas: 2, readyReplicas: 1, collisionCount: 1}
- apiVersion: apps/v1
  kind: ControllerRevision
  metadata: {name: seed}
  revision: 1
  data: {a: b}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: seed}
  spec:
    completionMode: Indexed
    completions: 5
    parallelism: 2
    backoffLimitPerIndex: 1
    maxFailedIndexes: 2
    successPolicy: {rules: [{succeededIndexes: 0-2, succeededCount: 1}]}
    podFailurePolicy:
      rules:
      - {action: FailIndex, onExitCodes: {containerName: main, operator: In, values: [1, 2]}}
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
    template: &once
      spec: {restartPolicy: Never, containers: [{name: main, image: image}]}
  status:
    startTime: &time "2020-01-02T03:04:05Z"
    active: 2
    ready: 1
    succeeded: 1
    completedIndexes: "0"
    uncountedTerminatedPods: {succeeded: [a], failed: [b]}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: seed}
  spec: {suspend: true, ttlSecondsAfterFinished: 10, managedBy: example.com/queue, template: *once}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: seed}
  spec:
    manualSelector: true
    selector: *selector
    template: {<<: *once, metadata: {labels: {app: seed}}}
  status:
    startTime: *time
    completionTime: "2020-01-02T04:04:05Z"
    succeeded: 1
    conditions: [{type: SuccessCriteriaMet, status: "True"}, {type: Complete, status: "True"}]
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: seed}
  spec: {schedule: "*/5 1-3 * JAN MON", timeZone: UTC, startingDeadlineSeconds: 10, jobTemplate: {spec: {template: *once}}}
  status: {lastScheduleTime: *time, active: [{kind: Job, name: a}]}
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata: {name: seed}
  spec: {minAvailable: 1, selector: *selector, unhealthyPodEvictionPolicy: AlwaysAllow}
  status:
    currentHealthy: 2
    desiredHealthy: 1
    disruptionsAllowed: 1
    expectedPods: 2
    disruptedPods: {a: *time}
    conditions: [{type: DisruptionAllowed, status: "True", reason: SufficientPods, message: text, lastTransitionTime: *time}]
- apiVersion: autoscaling/v1
  kind: HorizontalPodAutoscaler
  metadata: {name: seed}
  spec: {minReplicas: 2, maxReplicas: 5, targetCPUUtilizationPercentage: 50, scaleTargetRef: &target {apiVersion: apps/v1, kind: Deployment, name: a}}
  status: {currentReplicas: 2, desiredReplicas: 3, currentCPUUtilizationPercentage: 70}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: seed}
  spec:
    minReplicas: 2
    maxReplicas: 5
    scaleTargetRef: *target
    metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
    - {type: ContainerResource, containerResource: {name: cpu, container: main, target: &average {type: AverageValue, averageValue: "1"}}}
    - {type: Pods, pods: {metric: {name: a, selector: *selector}, target: *average}}
    - {type: Object, object: {describedObject: *target, metric: {name: a}, target: {type: Value, value: "1"}}}
    - {type: External, external: {metric: {name: a}, target: *average}}
    behavior:
      scaleUp: {stabilizationWindowSeconds: 10, selectPolicy: Max, policies: [{type: Pods, value: 1, periodSeconds: 15}]}
  status:
    currentReplicas: 2
    desiredReplicas: 3
    currentMetrics: [{type: Resource, resource: {name: cpu, current: {averageValue: "1"}}}]
    conditions: [{type: AbleToScale, status: "True"}]
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: seed}
  spec: {maxReplicas: 5, scaleTargetRef: {apiVersion: v1, kind: ReplicationController, name: a}}
