package specs

import (
	"fmt"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/dynamic"
)

// The two kinds of webhook configuration.
const (
	validating = "ValidatingWebhookConfiguration"
	mutating   = "MutatingWebhookConfiguration"
)

func configurationResource(kind string) string {
	return "admissionregistration.k8s.io/v1/" + strings.ToLower(kind) + "s"
}

func configurations(kind string) dynamic.ResourceInterface {
	return shared.at(configurationResource(kind), "")
}

// hooked is a scenario whose webhooks are in the backend.
type hooked struct {
	scenario
	backend backend
}

func (b backend) withWebhooks(name string, steps func(s hooked)) {
	b.cluster.run(b.T, name, func(s scenario) { steps(hooked{s, b}) })
}

// rules is that member of a webhook. Each argument is the inside of a YAML flow list.
func rules(operations, resources string) string {
	return fmt.Sprintf(`rules: [{operations: [%s], apiGroups: ["*"], apiVersions: ["*"], resources: [%s]}]`, operations, resources)
}

var newConfigMaps = rules("CREATE", "configmaps")

func webhook(clientConfig, members string) string {
	return fmt.Sprintf("{name: w%s.example.com, sideEffects: None, admissionReviewVersions: [v1, v1beta1], clientConfig: {%s}, %s}",
		rand.String(6), clientConfig, members)
}

func (s hooked) calling(path string) string { return s.backend.reference("path: /admit/" + path) }

func (s hooked) inNamespace() string {
	return "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: " + s.namespace + "}}"
}

// hook is a webhook for the scenario's namespace.
func (s hooked) hook(path, members string) string {
	return webhook(s.calling(path), s.inNamespace()+", "+members)
}

// outsideHook is one for objects without a namespace that have the label `spec: NAMESPACE`.
func (s hooked) outsideHook(path, members string) string {
	return webhook(s.calling(path), "objectSelector: {matchLabels: {spec: "+s.namespace+"}}, "+members)
}

// configure returns a configuration's name once it is in force, which a last webhook shows by denying a marker.
func (s hooked) configure(kind string, hooks ...string) string {
	s.Helper()
	marker := "m" + rand.String(6)
	hooks = append(hooks, webhook(s.calling("deny"), newConfigMaps+", failurePolicy: Ignore, objectSelector: {matchLabels: {marker: "+marker+"}}"))
	name := s.createOutside(configurationResource(kind), kind, "", "webhooks: ["+strings.Join(hooks, ", ")+"]")
	eventually(s.T, "the configuration is in force", func() bool {
		_, err := shared.at("v1/configmaps", s.backend.namespace).Create(s.Context(), configMap(s.T, marker, "marker: "+marker), dryRun)
		if err != nil {
			refused(s.T, err, "denied the request")
		}
		return err != nil
	})
	return name
}

var dryRun = metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}

func configMap(t *testing.T, name, labels string) *unstructured.Unstructured {
	t.Helper()
	return object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {name: %s, labels: {%s}}, data: {given: value}}", name, labels)
}

func (s hooked) configMaps() dynamic.ResourceInterface {
	return shared.at("v1/configmaps", s.namespace)
}

func (s hooked) tryConfigMap(name, labels string) (*unstructured.Unstructured, error) {
	s.Helper()
	return s.configMaps().Create(s.Context(), configMap(s.T, name, labels), metav1.CreateOptions{})
}

// tryPod makes a pod that is never scheduled.
func (s hooked) tryPod(name, labels string) (*unstructured.Unstructured, error) {
	s.Helper()
	return s.client("Pod").Create(s.Context(), object(s.T,
		"{apiVersion: v1, kind: Pod, metadata: {name: %s, labels: {%s}}, spec: {schedulerName: none, containers: [{name: main, image: none}]}}",
		name, labels), metav1.CreateOptions{})
}

// expectOutcome waits until a new ConfigMap is "denied", "mutated" or "untouched".
func (s hooked) expectOutcome(want string) {
	s.Helper()
	eventually(s.T, "a ConfigMap is "+want, func() bool {
		made, err := s.configMaps().Create(s.Context(), configMap(s.T, "probe", ""), dryRun)
		switch {
		case err != nil:
			refused(s.T, err, "denied the request")
			return want == "denied"
		case field(s.T, made, "data") != `{"given":"value"}`:
			return want == "mutated"
		}
		return want == "untouched"
	})
}

func errorOf[T any](_ T, err error) error { return err }

func verdict(value string) []byte {
	return fmt.Appendf(nil, `{"metadata": {"labels": {"verdict": %q}}}`, value)
}

func TestContainersValidatingWebhooks(t *testing.T) {
	b := inRealCluster(t).startBackend("serve")
	// Without the CA, no call succeeds.
	unverifiable := "service: {namespace: " + b.namespace + ", name: backend, port: 7443, path: /admit/deny}"

	b.withWebhooks("pods and ConfigMaps are denied", func(s hooked) {
		s.configure(validating,
			s.hook("by-label", rules("CREATE, UPDATE", "pods, configmaps")+", timeoutSeconds: 5"),
			webhook(unverifiable, s.inNamespace()+", failurePolicy: Ignore, "+newConfigMaps))
		refused(s.T, errorOf(s.tryPod("bad", "verdict: deny")), "denied the request: no CREATE of pods bad: labelled deny")
		refused(s.T, errorOf(s.tryPod("hanging", "verdict: hang")), "failed calling webhook", "deadline")
		s.expectNone("Pod")

		refused(s.T, errorOf(s.tryConfigMap("bad", "verdict: deny")), "no CREATE of configmaps bad")
		good, err := s.tryConfigMap("good", "")
		must(s.T, err)
		good.SetLabels(map[string]string{"verdict": "deny"})
		refused(s.T, errorOf(s.configMaps().Update(s.Context(), good, metav1.UpdateOptions{})), "no UPDATE of configmaps good")
		_, err = s.configMaps().Patch(s.Context(), "good", types.StrategicMergePatchType, verdict("deny"), metav1.PatchOptions{})
		refused(s.T, err, "no UPDATE of configmaps good")

		elsewhere := shared.at("v1/configmaps", shared.namespace(s.T))
		must(s.T, errorOf(elsewhere.Create(s.Context(), configMap(s.T, "bad", "verdict: deny"), metav1.CreateOptions{})))
	})
	b.withWebhooks("attach is denied, and exec is not", func(s hooked) {
		s.startPod("shell", "command: [cat], stdin: true", "")
		s.configure(validating, s.hook("connect", rules("CONNECT", "pods/attach")))
		const why = "no CONNECT of pods/attach shell: PodAttachOptions for container main with stdin true"
		_, _, err := s.stream("pods/shell/attach?tty=false", "")
		refused(s.T, err, why)
		equal(s.T, "output of exec", s.output("shell", "echo", "allowed"), "allowed\n")
		output, err := kubectl(s.T, "", "attach", "--namespace", s.namespace, "--stdin", "--container=main", "shell")
		equal(s.T, "kubectl is denied: "+output, err != nil && strings.Contains(output, why), true)
	})
	b.withWebhooks("creating, updating and deleting a custom resource are denied", func(s hooked) {
		d := shared.define(s.T, apiextensionsv1.NamespaceScoped, "")
		s.configure(validating, s.hook("by-label", rules("CREATE, UPDATE, DELETE", "widgets")))
		widgets, widget := d.in(s.namespace), d.object(s.T, "one", "")
		widget.SetLabels(map[string]string{"verdict": "deny"})
		refused(s.T, errorOf(widgets.Create(s.Context(), widget, metav1.CreateOptions{})), "no CREATE of widgets one")
		widget.SetLabels(map[string]string{"verdict": "keep"})
		widget, err := widgets.Create(s.Context(), widget, metav1.CreateOptions{})
		must(s.T, err)
		widget.SetLabels(map[string]string{"verdict": "deny"})
		refused(s.T, errorOf(widgets.Update(s.Context(), widget, metav1.UpdateOptions{})), "no UPDATE of widgets one")
		refused(s.T, widgets.Delete(s.Context(), "one", metav1.DeleteOptions{}), "no DELETE of widgets one: labelled keep")
		mergePatch(s.T, widgets, "one", string(verdict("none")))
		must(s.T, widgets.Delete(s.Context(), "one", metav1.DeleteOptions{}))
	})
	b.withWebhooks("a CRD is denied", func(s hooked) {
		s.configure(validating, s.outsideHook("by-label", rules("CREATE", "customresourcedefinitions")))
		d := shared.draft(s.T, apiextensionsv1.NamespaceScoped, "")
		d.Labels = map[string]string{"spec": s.namespace, "verdict": "deny"}
		_, err := shared.extensions.ApiextensionsV1().CustomResourceDefinitions().Create(s.Context(), d.CustomResourceDefinition, metav1.CreateOptions{})
		refused(s.T, err, "no CREATE of customresourcedefinitions "+d.Name)
	})
	b.withWebhooks("a webhook that cannot be called fails closed", func(s hooked) {
		s.configure(validating, webhook(unverifiable, s.inNamespace()+", failurePolicy: Fail, "+newConfigMaps))
		_, err := s.tryConfigMap("any", "")
		refused(s.T, err, "failed calling webhook", "certificate")
		equal(s.T, "it is an internal error", apierrors.IsInternalError(err), true)
	})
	b.withWebhooks("the timeout is honoured", func(s hooked) {
		// The webhook takes three seconds.
		for settings, fails := range map[string]bool{
			"timeoutSeconds: 1, failurePolicy: Fail": true, "timeoutSeconds: 1, failurePolicy: Ignore": false,
			"timeoutSeconds: 30, failurePolicy: Fail": false, "failurePolicy: Fail": false,
		} {
			label := "case: c" + rand.String(6)
			s.configure(validating, s.hook("slow", newConfigMaps+", objectSelector: {matchLabels: {"+label+"}}, "+settings))
			_, err := s.tryConfigMap(rand.String(6), label)
			if fails {
				refused(s.T, err, "/admit/slow?timeout=1s")
				equal(s.T, "it names a timeout: "+err.Error(),
					strings.Contains(err.Error(), "deadline exceeded") || strings.Contains(err.Error(), "i/o timeout"), true)
			} else {
				must(s.T, err)
			}
		}
	})
}

func TestContainersMutatingWebhooks(t *testing.T) {
	b := inRealCluster(t).startBackend("serve")
	const inOrder = `{"first":"given","given":"value","second":"first,given"}`
	const data = "data: {given: value}"
	twoHooks := func(s hooked, resource string) {
		s.configure(mutating, s.hook("add/first", rules("CREATE", resource)), s.hook("add/second", rules("CREATE", resource)))
	}

	b.withWebhooks("a ConfigMap is mutated in order", func(s hooked) {
		twoHooks(s, "configmaps")
		made, err := s.tryConfigMap("one", "")
		must(s.T, err)
		equal(s.T, "data", field(s.T, made, "data"), inOrder)
	})
	b.withWebhooks("what is added to a pod gets its defaults", func(s hooked) {
		s.configure(mutating, s.hook("init", rules("CREATE", "pods")))
		must(s.T, errorOf(s.tryPod("one", "")))
		s.expect("Pod", "{.spec.initContainers[*].name} {.spec.initContainers[*].terminationMessagePolicy}", "added File")
	})
	b.withWebhooks("a custom resource is mutated", func(s hooked) {
		d := shared.define(s.T, apiextensionsv1.NamespaceScoped, "")
		twoHooks(s, "widgets")
		equal(s.T, "data", field(s.T, d.create(s.T, s.namespace, "one", data), "data"), inOrder)
	})
	b.withWebhooks("what is added to a custom resource is pruned", func(s hooked) {
		d := shared.define(s.T, apiextensionsv1.NamespaceScoped,
			"{type: object, properties: {data: {type: object, properties: {given: {type: string}, first: {type: string}}}}}")
		twoHooks(s, "widgets")
		equal(s.T, "data", field(s.T, d.create(s.T, s.namespace, "one", data), "data"), `{"first":"given","given":"value"}`)
	})
	b.withWebhooks("a custom resource is mutated after its storage version changed", func(s hooked) {
		d := shared.draft(s.T, apiextensionsv1.NamespaceScoped, "").withVersion("v2").serve(s.T)
		s.configure(mutating, s.hook("add/first", rules("CREATE", "widgets")), s.hook("add/second", rules("UPDATE", "widgets")))
		d.create(s.T, s.namespace, "one", data)
		d.storeSecondVersion(s.T)
		patched, err := d.inVersion("v2", s.namespace).Patch(s.Context(), "one", types.JSONPatchType,
			[]byte(`[{"op": "add", "path": "/more", "value": 1}]`), metav1.PatchOptions{})
		must(s.T, err)
		equal(s.T, "data and more", field(s.T, patched, "data")+field(s.T, patched, "more"), inOrder+"1")
	})
	b.withWebhooks("a match condition exempts one name", func(s hooked) {
		s.configure(mutating, s.hook("add/first", newConfigMaps+`, matchConditions: [{name: exempt, expression: "object.metadata.name != 'exempt'"}]`))
		for name, want := range map[string]string{"exempt": "", "other": `"given"`} {
			made, err := s.tryConfigMap(name, "")
			must(s.T, err)
			equal(s.T, "added to "+name, field(s.T, made, "data", "first"), want)
		}
	})
}

func TestContainersWebhookConfigurations(t *testing.T) {
	b := inRealCluster(t).startBackend("serve")

	b.step("discovery has both kinds", func(s scenario) {
		text, err := shared.get(s.T, "/apis", "application/json")
		must(s.T, err)
		equal(s.T, "the version is listed", strings.Contains(text, `"admissionregistration.k8s.io/v1"`), true)
		text, err = shared.get(s.T, "/apis/admissionregistration.k8s.io/v1", "application/json")
		must(s.T, err)
		for _, kind := range []string{validating, mutating} {
			equal(s.T, kind+" is listed", strings.Contains(text, `"`+strings.ToLower(kind)+`s"`), true)
		}
	})
	b.withWebhooks("webhooks neither change configurations nor keep them", func(s hooked) {
		const both = "validatingwebhookconfigurations, mutatingwebhookconfigurations"
		s.configure(validating, s.outsideHook("deny", rules("DELETE", both)))
		s.configure(mutating, s.outsideHook("change-label", rules("CREATE", both)))
		for _, kind := range []string{validating, mutating} {
			name := s.configure(kind)
			made, err := configurations(kind).Get(s.Context(), name, metav1.GetOptions{})
			must(s.T, err)
			equal(s.T, "labels", field(s.T, made, "metadata", "labels"), `{"spec":"`+s.namespace+`"}`)
			must(s.T, configurations(kind).Delete(s.Context(), name, metav1.DeleteOptions{}))
		}
	})
	for _, each := range []struct{ kind, path, outcome string }{{validating, "deny", "denied"}, {mutating, "add/first", "mutated"}} {
		client := configurations(each.kind)
		jsonPatch := func(s hooked, name, path, value string) (*unstructured.Unstructured, error) {
			patch := fmt.Appendf(nil, `[{"op": "replace", "path": "/webhooks/0/%s", "value": %s}]`, path, value)
			return client.Patch(s.Context(), name, types.JSONPatchType, patch, metav1.PatchOptions{})
		}
		b.withWebhooks("an update and a patch of a "+each.kind+" take effect", func(s hooked) {
			name := s.configure(each.kind, s.hook(each.path, newConfigMaps))
			s.expectOutcome(each.outcome)
			live, err := client.Get(s.Context(), name, metav1.GetOptions{})
			must(s.T, err)
			live.Object["webhooks"] = []any{object(s.T, "%s", s.hook(each.path, rules("UPDATE", "configmaps"))).Object}
			must(s.T, errorOf(client.Update(s.Context(), live, metav1.UpdateOptions{})))
			s.expectOutcome("untouched")
			must(s.T, errorOf(jsonPatch(s, name, "rules/0/operations", `["CREATE"]`)))
			s.expectOutcome(each.outcome)
		})
		b.withWebhooks("ten of "+each.kind+" are listed and deleted together", func(s hooked) {
			for range 10 {
				s.configure(each.kind, s.hook(each.path, newConfigMaps))
			}
			ours := metav1.ListOptions{LabelSelector: "spec=" + s.namespace}
			list, err := client.List(s.Context(), ours)
			equal(s.T, "configurations", count(s.T, list, err), 10)
			s.expectOutcome(each.outcome)
			must(s.T, client.DeleteCollection(s.Context(), metav1.DeleteOptions{}, ours))
			s.expectOutcome("untouched")
		})
		b.withWebhooks("match conditions of a "+each.kind+" are stored and updated", func(s hooked) {
			name := s.configure(each.kind, s.hook(each.path, newConfigMaps+`, matchConditions: [{name: never, expression: "false"}]`))
			s.expectOutcome("untouched")
			const conditions = `[{"expression":"object.metadata.name == 'probe'","name":"probe"}]`
			updated, err := jsonPatch(s, name, "matchConditions", conditions)
			must(s.T, err)
			equal(s.T, "the conditions are stored", strings.Contains(field(s.T, updated, "webhooks"), conditions), true)
			s.expectOutcome(each.outcome)
		})
		b.withWebhooks("a "+each.kind+" with an invalid match condition is rejected", func(s hooked) {
			invalid := object(s.T, "{apiVersion: admissionregistration.k8s.io/v1, kind: %s, metadata: {name: invalid}, webhooks: [%s]}",
				each.kind, s.hook(each.path, newConfigMaps+`, matchConditions: [{name: invalid, expression: "1 +"}]`))
			refused(s.T, errorOf(client.Create(s.Context(), invalid, metav1.CreateOptions{})), "compilation failed")
		})
	}
}
