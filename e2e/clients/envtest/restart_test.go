package envtest

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

// TestObjectsOutlastTheAPIServer imitates an outage as suites do: etcd keeps running meanwhile.
func TestObjectsOutlastTheAPIServer(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	own := &envtest.Environment{CRDs: []*apiextensionsv1.CustomResourceDefinition{widgets()}}
	t.Cleanup(func() { _ = own.Stop() })
	_, err := own.Start()
	check(err)
	// Each start of the API server has a new serving certificate.
	connect := func() dynamic.ResourceInterface {
		user, err := own.AddUser(envtest.User{Name: "kate", Groups: []string{"system:masters"}}, nil)
		check(err)
		resource := schema.GroupVersionResource{Group: "example.com", Version: "v1", Resource: "widgets"}
		return dynamic.NewForConfigOrDie(user.Config()).Resource(resource).Namespace("default")
	}
	created, err := connect().Create(within(t), &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "example.com/v1", "kind": "Widget", "metadata": map[string]any{"name": "kept"},
	}}, metav1.CreateOptions{})
	check(err)

	check(own.ControlPlane.APIServer.Stop())
	check(own.ControlPlane.APIServer.Start())

	restarted := connect()
	found, err := restarted.Get(within(t), "kept", metav1.GetOptions{})
	check(err)
	if found.GetUID() != created.GetUID() || found.GetResourceVersion() != created.GetResourceVersion() {
		t.Errorf("got %v, want %v", found, created)
	}
	resumed, err := restarted.Watch(within(t), metav1.ListOptions{ResourceVersion: created.GetResourceVersion()})
	check(err)
	if event := <-resumed.ResultChan(); !apierrors.IsResourceExpired(apierrors.FromObject(event.Object)) {
		t.Errorf("the resumed watch got %v, not a 410", event)
	}
	resumed.Stop()

	dataDir := own.ControlPlane.Etcd.DataDir
	check(own.Stop())
	if _, err := os.Stat(dataDir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("etcd's data directory is left: %v", err)
	}
}
