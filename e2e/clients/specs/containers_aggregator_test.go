package specs

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/openapi3"
	"k8s.io/client-go/util/retry"
)

// What `backend aggregate` serves.
var notes = schema.GroupVersionResource{Group: "notes.example.com", Version: "v1", Resource: "notes"}

const note = "{apiVersion: notes.example.com/v1, kind: Note, metadata: {name: %s}}"

func notesAreDiscovered(t *testing.T) bool {
	t.Helper()
	lists, err := shared.typed.Discovery().ServerPreferredNamespacedResources()
	if !discovery.IsGroupDiscoveryFailedError(err) {
		must(t, err)
	}
	resources, err := discovery.GroupVersionResources(lists)
	must(t, err)
	_, found := resources[notes]
	return found
}

func TestContainersAggregator(t *testing.T) {
	s := inRealCluster(t)
	s.bind("kube-system", "Role", "extension-apiserver-authentication-reader")
	s.bind("", "ClusterRole", "system:auth-delegator")
	b := s.startBackend("aggregate")
	account := "system:serviceaccount:" + b.namespace + ":default"
	collection := "/apis/notes.example.com/v1/namespaces/" + b.namespace + "/notes"
	asAdmin := shared.dynamic.Resource(notes).Namespace(b.namespace)
	openAPI := openapi3.NewRoot(shared.typed.Discovery().OpenAPIV3())

	const name = "v1.notes.example.com"
	services := shared.at("apiregistration.k8s.io/v1/apiservices", "")
	create(t, services, `{apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: %s},
		spec: {group: notes.example.com, version: v1, groupPriorityMinimum: 2000, versionPriority: 200, %s}}`, name, b.reference(""))
	deleteAfter(t, withoutSubresources{services}, name)
	read := func(s scenario) *unstructured.Unstructured {
		live, err := services.Get(s.Context(), name, metav1.GetOptions{}, "status")
		must(s.T, err)
		return live
	}
	eventually(t, "notes are served", func() bool { return errorOf(asAdmin.List(t.Context(), metav1.ListOptions{})) == nil })

	b.step("it is available, and in discovery and OpenAPI", func(s scenario) {
		equal(s.T, "condition", s.render("{.status.conditions[0]['type', 'status', 'message']}", read(s)), "Available True all checks passed")
		eventually(s.T, "discovery has notes", func() bool { return notesAreDiscovered(s.T) })
		eventually(s.T, "OpenAPI has notes", func() bool {
			document, err := openAPI.GVSpec(notes.GroupVersion())
			return err == nil && document.Info.Title == "Notes"
		})
	})
	b.step("objects are created, listed and deleted", func(s scenario) {
		var code int
		body := `{"apiVersion": "notes.example.com/v1", "kind": "Note", "metadata": {"name": "raw"}}`
		must(s.T, shared.raw(s.T, http.MethodPost, collection, "application/json", body).StatusCode(&code).Error())
		equal(s.T, "status", code, http.StatusCreated)
		create(s.T, asAdmin, note, "dynamic")
		for left, each := range slices.Backward([]string{"raw", "dynamic"}) {
			list, err := asAdmin.List(s.Context(), metav1.ListOptions{})
			equal(s.T, "notes", count(s.T, list, err), left+1)
			must(s.T, asAdmin.Delete(s.Context(), each, metav1.DeleteOptions{}))
		}
		equal(s.T, "a second delete finds nothing", apierrors.IsNotFound(asAdmin.Delete(s.Context(), "raw", metav1.DeleteOptions{})), true)
	})
	b.step("the front proxy names the user, whom both servers authorize", func(s scenario) {
		client, err := dynamic.NewForConfig(s.accountConfig())
		must(s.T, err)
		asAccount := client.Resource(notes).Namespace(s.namespace)
		refused(s.T, errorOf(asAccount.List(s.Context(), metav1.ListOptions{})), `User "`+account+`" cannot list resource "notes"`)

		s.grant("apiGroups: [notes.example.com], resources: [notes], verbs: [create, delete]")
		var made *unstructured.Unstructured
		eventually(s.T, "the right is in force", func() bool {
			made, err = asAccount.Create(s.Context(), object(s.T, note, "mine"), metav1.CreateOptions{})
			return err == nil
		})
		equal(s.T, "author", s.render("{.author.username} by {.author.via}: {.author.groups[*]}", made),
			account+" by front proxy: system:serviceaccounts system:serviceaccounts:"+s.namespace+" system:authenticated")
		credential := field(s.T, made, "author", "extra", "authentication.kubernetes.io/credential-id")
		equal(s.T, "the extra "+credential+" names the token", strings.HasPrefix(credential, `["JTI=`), true)

		refused(s.T, asAccount.Delete(s.Context(), "mine", metav1.DeleteOptions{}), "the backend refuses erase to "+account)
		s.grant("apiGroups: [notes.example.com], resources: [notes], verbs: [erase]")
		eventually(s.T, "the note is erased", func() bool { return asAccount.Delete(s.Context(), "mine", metav1.DeleteOptions{}) == nil })
	})
	b.step("a token that is sent to it directly is reviewed", func(s scenario) {
		direct := execPath("backend", "backend", "get", "https://localhost:8443"+collection)
		_, stderr, _ := s.stream(direct, "")
		equal(s.T, "refused: "+stderr, strings.Contains(stderr, "the backend refuses list to "+account+", known by token"), true)
		s.grant("apiGroups: [notes.example.com], resources: [notes], verbs: [list]")
		eventually(s.T, "the list is allowed", func() bool {
			stdout, _, _ := s.stream(direct, "")
			return strings.Contains(stdout, "NoteList")
		})
	})
	b.step("the proxy of its Service does not pass for the front proxy", func(s scenario) {
		response, text := s.send(shared.config, http.MethodGet, "services/https:backend:tls/proxy"+collection, "")
		equal(s.T, "status of "+text, response.StatusCode, http.StatusUnauthorized)
		equal(s.T, "why: "+text, strings.Contains(text, "neither a token nor the front proxy's certificate"), true)
	})
	b.step("the APIService and its status are patched and updated", func(s scenario) {
		equal(s.T, "priority", field(s.T, mergePatch(s.T, services, name, `{"spec": {"versionPriority": 400}}`), "spec", "versionPriority"), "400")
		label := fmt.Appendf(nil, `{"metadata": {"labels": {"spec": %q}}}`, s.namespace)
		must(s.T, errorOf(services.Patch(s.Context(), name, types.StrategicMergePatchType, label, metav1.PatchOptions{})))
		must(s.T, retry.RetryOnConflict(retry.DefaultRetry, func() error {
			live := read(s)
			conditions, _, err := unstructured.NestedSlice(live.Object, "status", "conditions")
			must(s.T, err)
			live.Object["status"] = map[string]any{"conditions": append(conditions, map[string]any{"type": "Updated", "status": "True"})}
			return errorOf(services.UpdateStatus(s.Context(), live, metav1.UpdateOptions{}))
		}))
		must(s.T, retry.RetryOnConflict(retry.DefaultRetry, func() error {
			live := read(s)
			live.SetAnnotations(map[string]string{"replaced": "true"})
			return errorOf(services.Update(s.Context(), live, metav1.UpdateOptions{}))
		}))
		patch := `[{"op": "add", "path": "/status/conditions/-", "value": {"type": "Patched", "status": "True"}}]`
		must(s.T, errorOf(services.Patch(s.Context(), name, types.JSONPatchType, []byte(patch), metav1.PatchOptions{}, "status")))
		always(s.T, "the controller leaves other conditions", func() bool {
			return s.render("{.metadata.annotations.replaced} {.status.conditions[*].type}", read(s)) == "true Available Updated Patched"
		})
	})
	b.step("it is unavailable without its pod", func(s scenario) {
		s.delete("Pod", "backend", metav1.DeletePropagationBackground)
		eventually(s.T, "the endpoints are missed", func() bool {
			return s.render("{.status.conditions[0]['status', 'reason']}", read(s)) == "False MissingEndpoints"
		})
		eventually(s.T, "requests get 503", func() bool {
			return apierrors.IsServiceUnavailable(errorOf(asAdmin.List(s.Context(), metav1.ListOptions{})))
		})
	})
	b.step("it leaves discovery and OpenAPI with its APIService", func(s scenario) {
		must(s.T, services.DeleteCollection(s.Context(), metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: "spec=" + s.namespace}))
		eventually(s.T, "requests get 404", func() bool { return gone(asAdmin.List(s.Context(), metav1.ListOptions{})) })
		eventually(s.T, "discovery has no notes", func() bool { return !notesAreDiscovered(s.T) })
		eventually(s.T, "OpenAPI has no notes", func() bool {
			versions, err := openAPI.GroupVersions()
			return err == nil && !slices.Contains(versions, notes.GroupVersion())
		})
	})
}
