package specs

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestWorkloadsStatefulSet(t *testing.T) {
	c := clusterWithNodes(t)
	const kind = "StatefulSet"

	c.run(t, "scaling is ordered and waits for an unready pod", func(s scenario) {
		s.start(kind, "")
		history := s.record(func() {
			for _, size := range []struct{ from, to int }{{3, 5}, {5, 2}} {
				s.setState("web-0", "unready")
				s.expect(kind, "{.status.readyReplicas}", strconv.Itoa(size.from-1))
				s.scale(kind, size.to)
				s.expectObserved(kind)
				equal(s.T, "pods while web-0 is unready", len(s.rows("Pod", itsName)), size.from)
				s.setState("web-0", "ready")
				s.expectReady(slices.Repeat([]string{"v1"}, size.to)...)
			}
		})
		equal(s.T, "steps", strings.Join(history.steps, " "), "+web-3 +web-4 -web-4 -web-3 -web-2")
	})
	c.run(t, "Parallel does not wait", func(s scenario) {
		s.start(kind, "podManagementPolicy: Parallel")
		s.setState("web-0", "unready")
		s.expect(kind, "{.status.readyReplicas}", "2")
		s.scale(kind, 5)
		s.expect("Pod", itsReadiness, "False", "True", "True", "True", "True")
		s.scale(kind, 0)
		s.expectNone("Pod")
	})
	c.run(t, "an update goes pod by pod and a rollback reuses the revision", func(s scenario) {
		s.start(kind, "")
		first := s.rows("ControllerRevision", itsName)[0]
		for _, image := range []string{"v2", "v1"} {
			history := s.record(func() {
				s.setImage(kind, image)
				s.expectReady(image, image, image)
			})
			equal(s.T, "steps", strings.Join(history.steps, " "), "-web-2 +web-2 -web-1 +web-1 -web-0 +web-0")
			equal(s.T, "fewest ready pods", history.fewestReady, 2)
			revision := s.rows("Pod", "{.metadata.labels.controller-revision-hash}")[0]
			s.expect(kind, "{.status.currentRevision} {.status.updateRevision}", revision+" "+revision)
		}
		s.expect(kind, "{.status.currentRevision}", first)
		s.expect("ControllerRevision", "{.revision}", "2", "3")
	})
	c.run(t, "a partition also holds for pods that are made again", func(s scenario) {
		s.start(kind, "updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 2}}")
		s.setImage(kind, "v2")
		s.expectReady("v1", "v1", "v2")
		s.delete("Pod", "web-0", metav1.DeletePropagationBackground)
		s.delete("Pod", "web-2", metav1.DeletePropagationBackground)
		s.expectReady("v1", "v1", "v2")
		s.expect("Pod", itsName+" "+itsImage, "web-0 v1", "web-1 v1", "web-2 v2")
		s.patch(kind, "web", "spec: {updateStrategy: {rollingUpdate: {partition: 1}}}")
		s.expect("Pod", itsName+" "+itsImage, "web-0 v1", "web-1 v2", "web-2 v2")
	})
	c.run(t, "a failed pod is replaced", func(s scenario) {
		s.start(kind, "")
		s.replacesFailedPod()
	})
}

func TestWorkloadsDaemonSet(t *testing.T) {
	c := clusterWithNodes(t)
	const kind = "DaemonSet"

	c.run(t, "each node keeps one pod", func(s scenario) {
		s.start(kind, "")
		s.delete("Pod", s.rows("Pod", itsName)[0], metav1.DeletePropagationBackground)
		s.expectReady("v1", "v1", "v1")
		s.replacesFailedPod()
		s.expect("Pod", "{.spec.nodeName}", "node-0", "node-1", "node-2")
	})
	c.run(t, "pods follow the labels of nodes", func(s scenario) {
		s.start(kind, "")
		s.patch(kind, "web", "spec: {template: {spec: {nodeSelector: {disk: fast}}}}")
		s.expectNone("Pod")
		mergePatch(s.T, c.at("v1/nodes", ""), "node-1", `{"metadata": {"labels": {"disk": "fast"}}}`)
		s.expect("Pod", "{.spec.nodeName}", "node-1")
		mergePatch(s.T, c.at("v1/nodes", ""), "node-1", `{"metadata": {"labels": {"disk": "slow"}}}`)
		s.expectNone("Pod")
	})
	c.run(t, "an update goes node by node", func(s scenario) {
		s.start(kind, "")
		history := s.record(func() {
			s.setImage(kind, "v2")
			s.expectReady("v2", "v2", "v2")
		})
		equal(s.T, "most pods", history.mostPods, 3)
		equal(s.T, "fewest ready pods", history.fewestReady, 2)
		s.expect("ControllerRevision", "{.revision}", "1", "2")
	})
	c.run(t, "a rollback replaces only the updated pod", func(s scenario) {
		s.start(kind, "")
		s.setImage(kind, "missing")
		s.expect("Pod", itsImage, "missing", "v1", "v1")
		history := s.record(func() {
			s.setImage(kind, "v1")
			s.expectReady("v1", "v1", "v1")
			s.expect(kind, "{.status.updatedNumberScheduled}", "3")
		})
		equal(s.T, "deletions and creations", len(history.steps), 2)
	})
}
