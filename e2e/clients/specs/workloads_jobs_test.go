package specs

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func (s scenario) createJob(restartPolicy, state, spec string) {
	s.Helper()
	s.create("Job", "work", fmt.Sprintf(
		"template: {metadata: {%s}, spec: {restartPolicy: %s, containers: [{name: main, image: v1}]}}, %s",
		stateAnnotation(state), restartPolicy, spec))
}

func TestWorkloadsJob(t *testing.T) {
	c := clusterWithNodes(t)
	const complete = `{.status.conditions[?(@.type=="Complete")].status}`

	c.run(t, "each pod of an Indexed Job knows its index", func(s scenario) {
		s.createJob("Never", "exit 0", "completionMode: Indexed, completions: 3, parallelism: 2")
		s.expect("Job", complete+" {.status.completedIndexes}", "True 0-2")
		s.expect("Pod", `{.metadata.annotations.batch\.kubernetes\.io/job-completion-index} {.spec.hostname} {..env[*].name}`,
			"0 work-0 JOB_COMPLETION_INDEX", "1 work-1 JOB_COMPLETION_INDEX", "2 work-2 JOB_COMPLETION_INDEX")
	})
	c.run(t, "a restarted container completes the Job", func(s scenario) {
		s.createJob("OnFailure", "exit 1", "backoffLimit: 100")
		s.expect("Pod", "{.status.containerStatuses[?(@.restartCount>0)].name}", "main")
		s.setState(s.rows("Pod", itsName)[0], "exit 0")
		s.expect("Job", complete+" {.status.succeeded}", "True 1")
		s.expect("Pod", "{.status.phase}", "Succeeded")
	})
	c.run(t, "ownership follows the labels", func(s scenario) {
		s.createJob("Never", "ready", "parallelism: 2")
		s.expectReady("v1", "v1")
		pod := s.rows("Pod", itsName)[0]
		s.patch("Pod", pod, "metadata: {ownerReferences: null}")
		s.expect("Pod", itsOwner, "work", "work")
		s.patch("Pod", pod, "metadata: {labels: null}")
		s.expect("Pod", itsOwner, "", "work", "work")
	})
	c.run(t, "a suspended Job is resumed and deleted", func(s scenario) {
		s.createJob("Never", "ready", "parallelism: 2, suspend: true")
		s.expect("Job", `{.status.conditions[?(@.type=="Suspended")].status}`, "True")
		s.expectNone("Pod")
		s.patch("Job", "work", "spec: {suspend: false}")
		s.expect("Job", "{.status.active} {.status.ready}", "2 2")
		s.delete("Job", "work", metav1.DeletePropagationBackground)
		s.expectNone("Pod")
	})
}
