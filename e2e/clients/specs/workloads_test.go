package specs

// The tests named TestWorkloads… follow the published descriptions of conformance specs that need
// running pods. They run on the simulation, or on kube-controller-manager and kube-scheduler if
// KUBERNETES_PROGRAMS names the folder of those two.

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/util/jsonpath"
)

// JSONPath templates, as for kubectl.
const (
	itsName      = "{.metadata.name}"
	itsUID       = "{.metadata.uid}"
	itsOwner     = "{.metadata.ownerReferences[*].name}"
	itsImage     = "{.spec.containers[0].image}"
	itsReadiness = `{.status.conditions[?(@.type=="Ready")].status}`
)

var groupVersions = map[string]string{
	"Pod": "v1", "Service": "v1", "Endpoints": "v1",
	"Deployment": "apps/v1", "ReplicaSet": "apps/v1", "StatefulSet": "apps/v1", "DaemonSet": "apps/v1",
	"ControllerRevision": "apps/v1", "Job": "batch/v1",
	"EndpointSlice": "discovery.k8s.io/v1", "PodDisruptionBudget": "policy/v1",
}

// clusterWithNodes starts a server with node-0 to node-2.
func clusterWithNodes(t *testing.T) *cluster {
	t.Helper()
	c := ownCluster(t, "--simulate-nodes=3")
	if folder := os.Getenv("KUBERNETES_PROGRAMS"); folder != "" {
		c.startProgram(t, folder, "kube-controller-manager")
		c.startProgram(t, folder, "kube-scheduler")
	}
	return c
}

// startProgram returns when the program has its Lease, which makes the simulation stand down.
func (c *cluster) startProgram(t *testing.T, folder, name string) {
	t.Helper()
	// If the Lease expired on a busy machine, the simulation would take over unnoticed.
	program := exec.CommandContext(t.Context(), filepath.Join(folder, name), "--kubeconfig="+c.kubeconfig,
		"--secure-port=0", "--leader-elect-lease-duration=1h", "--leader-elect-renew-deadline=30m")
	var output strings.Builder
	program.Stderr = &output
	must(t, program.Start())
	t.Cleanup(func() {
		if err := program.Wait(); program.ProcessState.Exited() {
			t.Errorf("%s ended before the test: %v\n%s", name, err, &output)
		}
	})
	eventually(t, "the Lease of "+name, func() bool {
		_, err := c.typed.CoordinationV1().Leases("kube-system").Get(t.Context(), name, metav1.GetOptions{})
		return err == nil
	})
}

// scenario is a subtest with a namespace of its own.
type scenario struct {
	*testing.T
	cluster   *cluster
	namespace string
}

func (c *cluster) run(t *testing.T, name string, steps func(s scenario)) {
	t.Run(name, func(t *testing.T) { steps(scenario{t, c, c.namespace(t)}) })
}

func (s scenario) client(kind string) dynamic.ResourceInterface {
	plural := strings.TrimSuffix(strings.ToLower(kind), "s") + "s"
	return s.cluster.at(groupVersions[kind]+"/"+plural, s.namespace)
}

// create makes an object with the label app=web. spec has the members of a YAML flow mapping.
func (s scenario) create(kind, name, spec string) {
	s.Helper()
	create(s.T, s.client(kind), "{apiVersion: %s, kind: %s, metadata: {name: %s, labels: {app: web}}, spec: {%s}}",
		groupVersions[kind], kind, name, spec)
}

// patch sends a merge patch that is written in YAML.
func (s scenario) patch(kind, name, patch string, subresource ...string) {
	s.Helper()
	body, err := object(s.T, "%s", patch).MarshalJSON()
	must(s.T, err)
	mergePatch(s.T, s.client(kind), name, string(body), subresource...)
}

func (s scenario) delete(kind, name string, policy metav1.DeletionPropagation) {
	s.Helper()
	must(s.T, s.client(kind).Delete(s.Context(), name, propagate(policy)))
}

func stateAnnotation(state string) string {
	return fmt.Sprintf("annotations: {simulation.apiserver.test/state: %s}", state)
}

// podTemplate gives pods that become ready, unless the image is "missing".
func podTemplate(image string) string {
	state := "ready"
	if image == "missing" {
		state = "image-error"
	}
	return fmt.Sprintf("template: {metadata: {labels: {app: web}, %s}, spec: {containers: [{name: main, image: %s}]}}",
		stateAnnotation(state), image)
}

// start creates the workload "web" with the image v1, and waits for its three pods.
func (s scenario) start(kind, spec string) {
	s.Helper()
	if kind != "DaemonSet" {
		spec = "replicas: 3, " + spec
	}
	s.create(kind, "web", "selector: {matchLabels: {app: web}}, "+podTemplate("v1")+", "+spec)
	s.expectReady("v1", "v1", "v1")
}

func (s scenario) setImage(kind, image string) {
	s.Helper()
	s.patch(kind, "web", "spec: {"+podTemplate(image)+"}")
}

func (s scenario) scale(kind string, replicas int) {
	s.Helper()
	s.patch(kind, "web", fmt.Sprintf("spec: {replicas: %d}", replicas), "scale")
}

func (s scenario) setState(pod, state string) {
	s.Helper()
	s.patch("Pod", pod, "metadata: {"+stateAnnotation(state)+"}")
}

func (s scenario) render(template string, item *unstructured.Unstructured) string {
	s.Helper()
	path := jsonpath.New("").AllowMissingKeys(true)
	must(s.T, path.Parse(template))
	var row strings.Builder
	must(s.T, path.Execute(&row, item.Object))
	return strings.TrimSpace(row.String())
}

// rows renders a template for each object of a kind, and sorts the results.
func (s scenario) rows(kind, template string) (rows []string) {
	s.Helper()
	list, err := s.client(kind).List(s.Context(), metav1.ListOptions{})
	must(s.T, err)
	for _, item := range list.Items {
		rows = append(rows, s.render(template, &item))
	}
	slices.Sort(rows)
	return rows
}

// expect waits for exactly these rows, in any order.
func (s scenario) expect(kind, template string, want ...string) {
	s.Helper()
	want = slices.Sorted(slices.Values(want))
	var got []string
	defer func() {
		if s.Failed() {
			s.Logf("last seen: %q", got)
		}
	}()
	eventually(s.T, fmt.Sprintf("%s %s is %q", kind, template, want), func() bool {
		got = s.rows(kind, template)
		return slices.Equal(got, want)
	})
}

func (s scenario) expectNone(kind string) {
	s.Helper()
	s.expect(kind, itsName)
}

// expectReady waits until there is one ready pod for each image, and no other.
func (s scenario) expectReady(images ...string) {
	s.Helper()
	var want []string
	for _, image := range images {
		want = append(want, image+" True")
	}
	s.expect("Pod", itsImage+" "+itsReadiness+"{.metadata.deletionTimestamp}", want...)
}

// expectObserved waits until the controller has acted on the spec, so that a test can check what it did not do.
func (s scenario) expectObserved(kind string) {
	s.Helper()
	s.expect(kind, "{.status.observedGeneration}", s.rows(kind, "{.metadata.generation}")...)
}

// podHistory is what a watch of pods showed. A pod counts as gone once it is terminating.
type podHistory struct {
	// steps has "+NAME" for each creation and "-NAME" for each deletion.
	steps                             []string
	mostPods, fewestReady, mostImages int
}

// record returns what happened to the pods during act.
func (s scenario) record(act func()) podHistory {
	s.Helper()
	list, err := s.client("Pod").List(s.Context(), metav1.ListOptions{})
	must(s.T, err)
	pods := map[types.UID]*unstructured.Unstructured{}
	for _, pod := range list.Items {
		pods[pod.GetUID()] = &pod
	}
	act()
	// This write marks the end of the history.
	s.patch("Pod", s.rows("Pod", itsName)[0], fmt.Sprintf("metadata: {annotations: {end: %q}}", list.GetResourceVersion()))

	history := podHistory{fewestReady: len(pods)}
	events := watching(s.T, s.client("Pod"), list.GetResourceVersion(), "")
	for {
		event := nextEvent(s.T, events)
		pod, isPod := event.Object.(*unstructured.Unstructured)
		if !isPod {
			s.Fatalf("the watch failed: %v", event.Object)
		}
		if pod.GetAnnotations()["end"] == list.GetResourceVersion() {
			return history
		}
		if event.Type == watch.Added {
			history.steps = append(history.steps, "+"+pod.GetName())
		}
		if event.Type != watch.Deleted && pod.GetDeletionTimestamp() == nil {
			pods[pod.GetUID()] = pod
		} else if pods[pod.GetUID()] != nil {
			history.steps = append(history.steps, "-"+pod.GetName())
			delete(pods, pod.GetUID())
		}
		ready, images := 0, map[string]bool{}
		for _, pod := range pods {
			images[s.render(itsImage, pod)] = true
			if s.render(itsReadiness, pod) == "True" {
				ready++
			}
		}
		history.mostPods = max(history.mostPods, len(pods))
		history.fewestReady = min(history.fewestReady, ready)
		history.mostImages = max(history.mostImages, len(images))
	}
}

// replacesFailedPod marks one of three pods as evicted, as a kubelet would, and waits for a new one.
func (s scenario) replacesFailedPod() {
	s.Helper()
	name, uid, _ := strings.Cut(s.rows("Pod", itsName+" "+itsUID)[0], " ")
	s.patch("Pod", name, "status: {phase: Failed, reason: Evicted}", "status")
	eventually(s.T, "the failed pod is gone", func() bool { return !slices.Contains(s.rows("Pod", itsUID), uid) })
	s.expectReady("v1", "v1", "v1")
}
