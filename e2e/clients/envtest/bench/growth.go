package main

import (
	"context"
	"fmt"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// growth shows whether the simulation's work is linear in the pods of one Deployment behind a Service.
// Each size gets a new server, whose start is not counted.
func growth(ctx context.Context, s side, dir string) ([]figure, error) {
	if s != ours {
		return nil, nil
	}
	var figures []figure
	var costs []float64
	nodes := max(50, *pods/100)
	for _, size := range []int{*pods / 10, *pods} {
		name, web := fmt.Sprint(size, " pods"), deployment{"web", "web:1", int32(size)}
		err := withCluster(ctx, s, filepath.Join(dir, fmt.Sprint(size)), nodes, func(ctx context.Context, c *cluster) error {
			phase := startMeter()
			if err := web.serve(ctx, c); err != nil {
				return err
			}
			figures = append(append(figures, phase.read(name)...), peakMemory(name))
			costs = append(costs, phase.processorSeconds())
			return web.checkPods(ctx, c)
		})
		if err != nil {
			return nil, err
		}
	}
	return append(figures, figure{"ten times the pods: processor time", times, costs[1] / costs[0]}), nil
}

// serve rolls the Deployment out behind a Service, and waits until each pod is a ready endpoint.
func (d deployment) serve(ctx context.Context, c *cluster) error {
	service := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: d.name},
		Spec:       corev1.ServiceSpec{Selector: d.labels(), Ports: []corev1.ServicePort{{Port: 80}}},
	}
	if _, err := c.CoreV1().Services(namespace).Create(ctx, service, metav1.CreateOptions{}); err != nil {
		return err
	}
	if err := d.rollOut(ctx, c); err != nil {
		return err
	}
	return eventually(ctx, func() error { return d.checkEndpoints(ctx, c) })
}

func (d deployment) checkEndpoints(ctx context.Context, c *cluster) error {
	options := metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=" + d.name}
	list, err := c.DiscoveryV1().EndpointSlices(namespace).List(ctx, options)
	if err != nil {
		return err
	}
	ready := map[string]bool{}
	for _, slice := range list.Items {
		for _, endpoint := range slice.Endpoints {
			if endpoint.Conditions.Ready != nil && *endpoint.Conditions.Ready {
				ready[endpoint.Addresses[0]] = true
			}
		}
	}
	if len(ready) != int(d.replicas) {
		return fmt.Errorf("%s has %d ready addresses, not %d", d.name, len(ready), d.replicas)
	}
	return nil
}
