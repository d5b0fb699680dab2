# What `cargo conformance` must know about the files of the suites in src/suite.rs. A file takes the first entry that
# names it or its folder. Files start in this order, so the slow ones come first.
#
#   area            the row of the report
#   origin          if it is not Kubernetes 1.37: {since: 34} for responses of 1.34 that hold up to 1.37, or
#                   {removed: 31} for responses of 1.31 from an API that has since been removed
#   needRecentEtcd  cases with streaming lists, consistent reads from the watch cache, or a watch without a resourceVersion
#   firstVersions   cases whose steps cannot run on older versions of Kubernetes
#   onlyThisServer  cases that no other server has to pass, with the reason
#   varyingSteps    steps to which kube-apiserver responds differently from run to run; they are compared only on this server as 1.37

- paths: [cases-slow/mandatory.json]
  area: flowcontrol-api
- paths: [cases-slow/apf.json, cases/enforcement.json, cases/queueing.json, cases/classification.json, cases-apf-off]
  area: apf-enforcement
  varyingSteps:
    # Some metrics are exported only after their first use.
    metrics-shape: [2]
- paths: [cases/watch.json]
  area: watches
  needRecentEtcd:
  - watch-initial-rv0
  - watch-list-initial-events-end
  - watch-partial-metadata
  - watch-single-object-and-legacy-prefix
  - watch-table
  - watch-timeout-ends
  firstVersions:
    # kube-apiserver 1.33 accepts step 8, so that watch does not end.
    watch-list-option-errors: 34
  onlyThisServer:
    watch-too-old-rv: only this server can be made to drop its watch history at once
- paths: [cases/kubectl.json]
  area: kubectl
- paths: [cases/fuzz.json]
  area: declarative-validation
- paths: [cases/server.json]
  area: discovery-and-access
- paths: [cases]
  area: flowcontrol-api
  needRecentEtcd: [list-resource-version-match]
- paths: [cases-versions/v1beta2.json]
  area: flowcontrol-api
  origin: {removed: 29}
- paths: [cases-versions/v1beta3.json]
  area: flowcontrol-api
  origin: {removed: 31}
- paths:
  - cases-kinds/changes-and-schemas.json
  - cases-kinds/corners-of-writes.json
  - cases-kinds/escalation.json
  - cases-kinds/found-by-diff.json
  - cases-kinds/what-objects-go-through.json
  area: kinds
  origin: {since: 34}
- paths: [cases-kinds]
  area: kinds
