package specs

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestWorkloadsDeployment(t *testing.T) {
	c := clusterWithNodes(t)
	const surgeByOne = "strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}"
	const revisionImageAndSize = `{.metadata.annotations.deployment\.kubernetes\.io/revision} ` +
		"{.spec.template.spec.containers[0].image} {.spec.replicas}"

	c.run(t, "a rolling update stays within its bounds", func(s scenario) {
		s.start("Deployment", surgeByOne)
		history := s.record(func() {
			s.setImage("Deployment", "v2")
			s.expectReady("v2", "v2", "v2")
		})
		equal(s.T, "most pods", history.mostPods, 4)
		equal(s.T, "fewest ready pods", history.fewestReady, 3)
		s.expect("ReplicaSet", revisionImageAndSize, "1 v1 0", "2 v2 3")
	})
	c.run(t, "Recreate never mixes versions", func(s scenario) {
		s.start("Deployment", "strategy: {type: Recreate}")
		history := s.record(func() {
			s.setImage("Deployment", "v2")
			s.expectReady("v2", "v2", "v2")
		})
		equal(s.T, "images at one time", history.mostImages, 1)
	})
	c.run(t, "a new template overtakes a stuck rollout", func(s scenario) {
		s.start("Deployment", surgeByOne)
		s.setImage("Deployment", "missing")
		s.expect("Pod", itsImage, "missing", "v1", "v1", "v1")
		s.setImage("Deployment", "v3")
		s.expectReady("v3", "v3", "v3")
		s.expect("ReplicaSet", revisionImageAndSize, "1 v1 0", "2 missing 0", "3 v3 3")
	})
	c.run(t, "the history limit removes the oldest ReplicaSet", func(s scenario) {
		s.start("Deployment", "revisionHistoryLimit: 1")
		for _, image := range []string{"v2", "v3"} {
			s.setImage("Deployment", image)
			s.expectReady(image, image, image)
		}
		s.expect("ReplicaSet", revisionImageAndSize, "2 v2 0", "3 v3 3")
	})
}

func TestWorkloadsReplicaSet(t *testing.T) {
	clusterWithNodes(t).run(t, "ownership follows the labels", func(s scenario) {
		s.create("Pod", "stray", "containers: [{name: main, image: v1}]")
		s.expectReady("v1")
		s.start("ReplicaSet", "")
		s.expect("Pod", itsOwner, "web", "web", "web")
		s.patch("Pod", "stray", "metadata: {labels: {app: other}}")
		s.expect("Pod", "{.metadata.labels.app}:"+itsOwner, "other:", "web:web", "web:web", "web:web")
	})
}

func TestWorkloadsLifecycle(t *testing.T) {
	c := clusterWithNodes(t)
	for _, kind := range []string{"Deployment", "ReplicaSet", "StatefulSet"} {
		c.run(t, kind+" follows its Scale", func(s scenario) {
			s.start(kind, "")
			s.scale(kind, 4)
			s.expect(kind, "{.status.readyReplicas}", "4")
			scale, err := s.client(kind).Get(s.Context(), "web", metav1.GetOptions{}, "scale")
			must(s.T, err)
			equal(s.T, "the Scale", s.render("{.spec.replicas} {.status.replicas} {.status.selector}", scale), "4 4 app=web")

			scale.SetResourceVersion("")
			scale.Object["spec"] = map[string]any{"replicas": 1}
			_, err = s.client(kind).Update(s.Context(), scale, metav1.UpdateOptions{}, "scale")
			must(s.T, err)
			s.expectReady("v1")
		})
	}
	for _, kind := range []string{"Deployment", "ReplicaSet", "StatefulSet", "DaemonSet"} {
		c.run(t, kind+" is deleted by its label", func(s scenario) {
			s.start(kind, "")
			selected := metav1.ListOptions{LabelSelector: "app=web"}
			must(s.T, s.client(kind).DeleteCollection(s.Context(), metav1.DeleteOptions{}, selected))
			s.expectNone(kind)
			s.expectNone("Pod")
		})
	}
}

func TestWorkloadsGarbageCollector(t *testing.T) {
	c := clusterWithNodes(t)
	c.run(t, "Background removes the ReplicaSet and its pods", func(s scenario) {
		s.start("Deployment", "")
		s.delete("Deployment", "web", metav1.DeletePropagationBackground)
		s.expectNone("ReplicaSet")
		s.expectNone("Pod")
	})
	c.run(t, "Orphan leaves them", func(s scenario) {
		s.start("Deployment", "")
		pods := s.rows("Pod", itsUID)
		s.delete("Deployment", "web", metav1.DeletePropagationOrphan)
		s.expectNone("Deployment")
		s.expect("ReplicaSet", itsOwner, "")
		s.expect("Pod", itsUID, pods...)
	})
	// The spec has a ReplicationController, which is not simulated.
	c.run(t, "Foreground keeps the owner until its last pod is gone", func(s scenario) {
		s.start("ReplicaSet", "")
		held := s.rows("Pod", itsName)[0]
		s.patch("Pod", held, "metadata: {finalizers: [example.com/hold]}")
		s.delete("ReplicaSet", "web", metav1.DeletePropagationForeground)
		s.expect("Pod", itsName, held)
		s.expect("ReplicaSet", "{.metadata.finalizers[*]}", "foregroundDeletion")
		s.patch("Pod", held, "metadata: {finalizers: null}")
		s.expectNone("ReplicaSet")
	})
}
