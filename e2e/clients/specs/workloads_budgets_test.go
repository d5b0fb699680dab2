package specs

import (
	"slices"
	"testing"

	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestWorkloadsDisruptionBudget(t *testing.T) {
	c := clusterWithNodes(t)
	const kind = "PodDisruptionBudget"
	const counts = "{.status.currentHealthy} healthy, {.status.desiredHealthy} needed, {.status.disruptionsAllowed} spare"

	c.run(t, "the status follows the pods and the spec", func(s scenario) {
		s.create(kind, "web", "selector: {matchLabels: {app: web}}, minAvailable: 1")
		s.expect(kind, counts, "0 healthy, 1 needed, 0 spare")
		s.start("ReplicaSet", "")
		s.expect(kind, counts, "3 healthy, 1 needed, 2 spare")
		s.patch(kind, "web", "spec: {minAvailable: 50%}")
		s.expect(kind, counts, "3 healthy, 2 needed, 1 spare")
		s.setState(s.rows("Pod", itsName)[0], "unready")
		s.expect(kind, counts, "2 healthy, 2 needed, 0 spare")
	})
	c.run(t, "an eviction needs a spare pod", func(s scenario) {
		s.start("ReplicaSet", "")
		s.create(kind, "web", "selector: {matchLabels: {app: web}}, minAvailable: 3")
		s.expect(kind, counts, "3 healthy, 3 needed, 0 spare")
		pods := c.typed.CoreV1().Pods(s.namespace)
		eviction := &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: s.rows("Pod", itsName)[0]}}
		err := pods.EvictV1(s.Context(), eviction)
		if !apierrors.IsTooManyRequests(err) || !apierrors.HasStatusCause(err, policyv1.DisruptionBudgetCause) {
			s.Fatalf("want a 429 from the budget, got %v", err)
		}

		s.patch(kind, "web", "spec: {minAvailable: 2}")
		s.expect(kind, counts, "3 healthy, 2 needed, 1 spare")
		must(s.T, pods.EvictV1(s.Context(), eviction))
		s.expectReady("v1", "v1", "v1")
		equal(s.T, "the evicted pod exists", slices.Contains(s.rows("Pod", itsName), eviction.Name), false)
	})
}
