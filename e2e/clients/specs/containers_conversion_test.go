package specs

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/tools/cache"
)

func (d *definition) inVersion(version, namespace string) dynamic.ResourceInterface {
	return d.c.at(d.Spec.Group+"/"+version+"/"+d.Spec.Names.Plural, namespace)
}

func (d *definition) storeSecondVersion(t *testing.T) {
	t.Helper()
	d.change(t, func(spec *apiextensionsv1.CustomResourceDefinitionSpec) {
		spec.Versions[0].Storage, spec.Versions[1].Storage = false, true
	})
}

// converted is a definition with `size` in v1, and `width` and `height` in v2. All three can be selected.
type converted struct {
	*definition
	s      scenario
	v1, v2 dynamic.ResourceInterface
}

func (b backend) defineConverted(s scenario) converted {
	s.Helper()
	d := shared.draft(s.T, apiextensionsv1.NamespaceScoped, "")
	d.Spec.Versions = *parse[[]apiextensionsv1.CustomResourceDefinitionVersion](s.T, `
- {name: v1, served: true, storage: true, selectableFields: [{jsonPath: .size}],
   schema: {openAPIV3Schema: {type: object, properties: {size: {type: string}}}}}
- {name: v2, served: true, selectableFields: [{jsonPath: .width}, {jsonPath: .height}],
   schema: {openAPIV3Schema: {type: object, properties: {width: {type: string}, height: {type: string}}}}}`)
	d.Spec.Conversion = parse[apiextensionsv1.CustomResourceConversion](s.T,
		"{strategy: Webhook, webhook: {conversionReviewVersions: [v1, v1beta1], clientConfig: {%s}}}", b.reference("path: /convert"))
	c := converted{d.serve(s.T), s, d.inVersion("v1", s.namespace), d.inVersion("v2", s.namespace)}
	eventually(s.T, "the webhook is reached", func() bool { return c.tryInV2("probe", "1x1", dryRun) == nil })
	return c
}

func (c converted) tryInV2(name, size string, options metav1.CreateOptions) error {
	width, height, _ := strings.Cut(size, "x")
	return errorOf(c.v2.Create(c.s.Context(), object(c.s.T,
		"{apiVersion: %s/v2, kind: Widget, metadata: {name: %s}, width: %q, height: %q}", c.Spec.Group, name, width, height), options))
}

// list renders each selected object as "NAME VERSION SIZE" or "NAME VERSION WIDTH HEIGHT".
func (c converted) list(client dynamic.ResourceInterface, selector string) string {
	c.s.Helper()
	list, err := client.List(c.s.Context(), metav1.ListOptions{FieldSelector: selector})
	must(c.s.T, err)
	var rows []string
	for _, item := range list.Items {
		rows = append(rows, item.GetName()+" "+item.GroupVersionKind().Version+" "+c.s.render("{.size}{.width} {.height}", &item))
	}
	return strings.Join(rows, ", ")
}

func TestContainersConversionWebhook(t *testing.T) {
	b := inRealCluster(t).startBackend("serve")

	shared.run(t, "an object of v1 is read in v2", func(s scenario) {
		c := b.defineConverted(s)
		c.create(s.T, s.namespace, "one", "size: 4x3")
		read, err := c.v2.Get(s.Context(), "one", metav1.GetOptions{})
		must(s.T, err)
		equal(s.T, "in v2", s.render("{.apiVersion} {.width} {.height} {.size}", read), c.Spec.Group+"/v2 4 3")
	})
	shared.run(t, "a list of objects that are stored in both versions is converted", func(s scenario) {
		c := b.defineConverted(s)
		c.create(s.T, s.namespace, "early", "size: 4x3")
		c.storeSecondVersion(s.T)
		// kube-apiserver may fail a write while it replaces the definition's store.
		eventually(s.T, "the second is created", func() bool { return errorOf(c.try(s.T, s.namespace, "late", "size: 16x9")) == nil })
		equal(s.T, "in v1", c.list(c.v1, ""), "early v1 4x3, late v1 16x9")
		equal(s.T, "in v2", c.list(c.v2, ""), "early v2 4 3, late v2 16 9")
	})
	shared.run(t, "lists, watches and informers select by the fields of their version", func(s scenario) {
		c := b.defineConverted(s)
		watchOf := func(client dynamic.ResourceInterface, selector string) watch.Interface {
			w, err := client.Watch(s.Context(), metav1.ListOptions{FieldSelector: selector, ResourceVersion: "0"})
			must(s.T, err)
			s.Cleanup(w.Stop)
			return w
		}
		expectEvents := func(w watch.Interface, want ...string) {
			for _, each := range want {
				event := nextEvent(s.T, w)
				widget, isWidget := event.Object.(*unstructured.Unstructured)
				if !isWidget {
					s.Fatalf("the watch failed: %v", event.Object)
				}
				equal(s.T, "event", fmt.Sprint(event.Type, " ", widget.GetName()), each)
			}
		}
		byWidth, byBoth, bySize := watchOf(c.v2, "width=4"), watchOf(c.v2, "width=4,height=3"), watchOf(c.v1, "size=4x3")
		resource := c.resource()
		resource.Version = "v2"
		informer := dynamicinformer.NewFilteredDynamicInformer(shared.dynamic, resource, s.namespace, 0, cache.Indexers{},
			func(options *metav1.ListOptions) { options.FieldSelector = "width=4" }).Informer()
		go informer.RunWithContext(s.Context())

		must(s.T, c.tryInV2("a", "4x3", metav1.CreateOptions{}))
		must(s.T, c.tryInV2("b", "4x4", metav1.CreateOptions{}))
		must(s.T, c.tryInV2("c", "5x3", metav1.CreateOptions{}))
		equal(s.T, "by width", c.list(c.v2, "width=4"), "a v2 4 3, b v2 4 4")
		equal(s.T, "by both", c.list(c.v2, "width=4,height=3"), "a v2 4 3")
		equal(s.T, "by size", c.list(c.v1, "size=4x4"), "b v1 4x4")
		eventually(s.T, "the informer has two", func() bool {
			return slices.Equal(slices.Sorted(slices.Values(informer.GetStore().ListKeys())), []string{s.namespace + "/a", s.namespace + "/b"})
		})

		must(s.T, c.v2.DeleteCollection(s.Context(), metav1.DeleteOptions{}, metav1.ListOptions{FieldSelector: "width=4,height=3"}))
		mergePatch(s.T, c.v2, "b", `{"width": "5"}`)
		equal(s.T, "all that are left", c.list(c.v2, ""), "b v2 5 4, c v2 5 3")
		expectEvents(byWidth, "ADDED a", "ADDED b", "DELETED a", "DELETED b")
		expectEvents(byBoth, "ADDED a", "DELETED a")
		expectEvents(bySize, "ADDED a", "DELETED a")
		eventually(s.T, "the informer has none", func() bool { return len(informer.GetStore().ListKeys()) == 0 })
	})
}
