// Package stalecache has a controller with a bug that only a stale cache shows, and its repair.
// docs/guide/stale-caches.md describes both.
package stalecache

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// newPool returns an empty Pool: a custom resource that asks for spec.size pods.
func newPool() *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{"apiVersion": "example.com/v1", "kind": "Pool"}}
}

// naming gives the pod with an index its name.
type naming func(pod *corev1.Pod, pool string, index int)

// generatedNames is the bug: a pod that the cache does not have yet is created a second time.
func generatedNames(pod *corev1.Pod, pool string, _ int) { pod.GenerateName = pool + "-" }

// fixedNames is the repair: the server rejects the second create.
func fixedNames(pod *corev1.Pod, pool string, index int) {
	pod.Name = fmt.Sprintf("%s-%d", pool, index)
}

// reconciler creates the pods that a Pool lacks. Its client reads from the manager's cache.
type reconciler struct {
	client.Client
	name naming
}

func (r reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	pool := newPool()
	if err := r.Get(ctx, request.NamespacedName, pool); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	size, _, err := unstructured.NestedInt64(pool.Object, "spec", "size")
	if err != nil {
		return ctrl.Result{}, err
	}
	labels := client.MatchingLabels{"pool": request.Name}
	var pods corev1.PodList
	if err := r.List(ctx, &pods, client.InNamespace(request.Namespace), labels); err != nil {
		return ctrl.Result{}, err
	}
	for index := len(pods.Items); index < int(size); index++ {
		pod := &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: request.Namespace, Labels: labels},
			Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "worker", Image: "worker"}}},
		}
		r.name(pod, request.Name, index)
		if err := ctrl.SetControllerReference(pool, pod, r.Scheme()); err != nil {
			return ctrl.Result{}, err
		}
		if err := r.Create(ctx, pod); client.IgnoreAlreadyExists(err) != nil {
			return ctrl.Result{}, err
		}
	}
	status := fmt.Appendf(nil, `{"status":{"observedGeneration":%d}}`, pool.GetGeneration())
	return ctrl.Result{}, r.Status().Patch(ctx, pool, client.RawPatch("application/merge-patch+json", status))
}
