package stalecache

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/wait"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

// TestGeneratedNames passes, but fails with the lag of `apiserver stale-check`.
func TestGeneratedNames(t *testing.T) { testGrowing(t, generatedNames) }

// TestFixedNames passes with any lag.
func TestFixedNames(t *testing.T) { testGrowing(t, fixedNames) }

// testGrowing is an ordinary envtest test, which knows nothing of lag.
func testGrowing(t *testing.T, name naming) {
	t.Parallel()
	direct := start(t, name)
	pool := newPool()
	pool.SetNamespace("default")
	pool.SetName("workers")
	check(t, direct.Create(t.Context(), pool))

	for _, size := range []int{3, 5} {
		spec := fmt.Appendf(nil, `{"spec":{"size":%d}}`, size)
		check(t, direct.Patch(t.Context(), pool, client.RawPatch("application/merge-patch+json", spec)))
		isReconciled := func(ctx context.Context) (bool, error) {
			err := direct.Get(ctx, client.ObjectKeyFromObject(pool), pool)
			observed, _, _ := unstructured.NestedInt64(pool.Object, "status", "observedGeneration")
			return observed == pool.GetGeneration(), err
		}
		check(t, wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, time.Minute, false, isReconciled))
	}

	var pods corev1.PodList
	check(t, direct.List(t.Context(), &pods))
	if len(pods.Items) != 5 {
		t.Errorf("a pool of 5 has %d pods", len(pods.Items))
	}
}

// start runs a server and the controller until the test ends, and returns a client without a cache.
func start(t *testing.T, name naming) client.Client {
	environment := &envtest.Environment{CRDDirectoryPaths: []string{"pools.yaml"}}
	config, err := environment.Start()
	check(t, err)
	t.Cleanup(func() { check(t, environment.Stop()) })

	options := ctrl.Options{Metrics: server.Options{BindAddress: "0"}}
	// Each test, and each repetition of one, has a controller of the same name.
	sharesName := true
	options.Controller.SkipNameValidation = &sharesName
	manager, err := ctrl.NewManager(config, options)
	check(t, err)
	check(t, ctrl.NewControllerManagedBy(manager).For(newPool()).Owns(&corev1.Pod{}).
		Complete(reconciler{manager.GetClient(), name}))
	ended := make(chan error, 1)
	go func() { ended <- manager.Start(t.Context()) }()
	t.Cleanup(func() { check(t, <-ended) })

	direct, err := client.New(config, client.Options{})
	check(t, err)
	return direct
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
