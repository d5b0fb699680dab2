create:
  POST $collection seed: {metadata: {finalizers: {any: [absent, [example.com/hold], [example.com/hold]]}}}
steps:
- POST $collection seed: {}
- PUT $object seed: {}
- UPDATE $object: {}
- UPDATE $object?fieldManager=(a|b):
    metadata: &metadata
      any:
      - {labels: {any: [null, {step: a}, {step: b}]}}
      - {annotations: {any: [null, {step: a}]}}
      - {finalizers: {any: [null, null, [example.com/hold], [example.com/hold, example.com/more], [orphan]]}}
      - {ownerReferences: [{apiVersion: v1, kind: Node, name: owner, uid: owner}]}
      - any: [{resourceVersion: "1"}, {resourceVersion: null}, {uid: other}, {generation: 7}, {managedFields: [{}]},
          {deletionGracePeriodSeconds: 1}, {deletionTimestamp: null}, {generateName: a-}]
- MERGE $object?fieldManager=(a|b): {metadata: *metadata}
- RESPELL $object:
- RESPELL $object:
- APPLY $object?fieldManager=(a|b)(|&force=true) seed: {metadata: {labels: {any: [absent, {step: a}, {step: b}]}}}
- APPLY $object?fieldManager=(a|b) named: {}
- DELETE $object:
- DELETE $object:
    gracePeriodSeconds: {any: [absent, absent, 0, 20, 60, -1]}
    propagationPolicy: {any: [absent, Background, Foreground, Orphan]}
    preconditions: {any: [absent, absent, absent, {uid: "${uid}", resourceVersion: "${rv}"}, {uid: other}]}
- DELETE ($object?orphanDependents=true|$object?orphanDependents=false|$collection?fieldSelector=metadata.name=$name):
- GET $collection?fieldSelector=metadata.name=$name,(metadata.namespace|metadata.namespace|name|type|reason|source|status.phase|status.replicas|status.successful|spec.nodeName|spec.unschedulable|spec.type|spec.signerName|spec.driver)(=|!=)(|0|false|$ns):
status:
- PUT $object/status (seed|named): {}
- UPDATE $object/status?fieldManager=(a|b): {metadata: *metadata}
- APPLY $object/status?fieldManager=(a|b)(|&force=true) (seed|named): {}
- MERGE $object/status: {status: null}
- MERGE $object/status?fieldManager=(a|b): {metadata: *metadata}
- RESPELL $object/status:
scale:
- GET $object/scale:
- (PUT|APPLY) $object/scale?fieldManager=(a|b):
    {apiVersion: autoscaling/v1, kind: Scale, metadata: {name: $name}, spec: {replicas: {any: [absent, 0, 3]}}}
- APPLY $object/scale?fieldManager=(a|b)&force=true:
    {apiVersion: autoscaling/v1, kind: Scale, metadata: {name: $name}, spec: {replicas: {any: [absent, 0, 4]}}}
- MERGE $object/scale: {metadata: *metadata, spec: {replicas: {any: [null, 5]}}}
