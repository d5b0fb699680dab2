# Does the client survive a starved leader election? Its lease renewals share a priority level with
# other work, and that level is now full: they queue until they time out. The leader must stop
# working before its lease runs out. ../protect-a-controller.yaml gives leases a level of their own.
apiVersion: rehearsal.apiserver.test/v1alpha1
kind: Fault
metadata:
  name: starved-leader-election
spec:
  occupy:
    # That of ordinary users. ServiceAccounts are in workload-low; `apiserver apf explain` tells.
    priorityLevel: global-default
