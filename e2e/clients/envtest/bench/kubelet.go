package main

import (
	"context"
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// startKubelet is the least that Kubernetes' controllers need of nodes: a bound pod becomes ready at
// once, and a deleted one goes.
func (c *cluster) startKubelet(ctx context.Context, nodes int) error {
	for i := range nodes {
		if err := c.addNode(ctx, fmt.Sprint("node-", i)); err != nil {
			return err
		}
	}
	api, address := c.CoreV1().Pods(namespace), netip.MustParseAddr("198.18.0.0")
	handle := func(object any) {
		var err error
		switch pod := object.(*corev1.Pod); {
		case pod.DeletionTimestamp != nil:
			err = api.Delete(ctx, pod.Name, *metav1.NewDeleteOptions(0))
		case pod.Status.Phase == corev1.PodPending:
			address = address.Next()
			patch := fmt.Appendf(nil, `{"status":{"phase":"Running","podIP":%q,"conditions":[{"type":"Ready","status":"True"}]}}`, address)
			_, err = api.Patch(ctx, pod.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
		}
		if client.IgnoreNotFound(err) != nil {
			c.cancel(fmt.Errorf("the fake kubelet: %w", err))
		}
	}
	bound := fields.OneTermNotEqualSelector("spec.nodeName", "")
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(c.CoreV1().RESTClient(), "pods", namespace, bound),
		ObjectType:    &corev1.Pod{},
		Handler:       cache.ResourceEventHandlerFuncs{AddFunc: handle, UpdateFunc: func(_, pod any) { handle(pod) }},
	})
	c.running.Go(func() { informer.RunWithContext(ctx) })
	return nil
}

func (c *cluster) addNode(ctx context.Context, name string) error {
	_, err := c.CoreV1().Nodes().Create(ctx, &corev1.Node{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Status: corev1.NodeStatus{
			Capacity: corev1.ResourceList{
				"cpu": resource.MustParse("32"), "memory": resource.MustParse("128Gi"), "pods": resource.MustParse("110"),
			},
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	// Admission taints a new node as not ready. Waiting for a controller to undo that would delay the first pod.
	_, err = c.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, []byte(`{"spec":{"taints":null}}`), metav1.PatchOptions{})
	return err
}
