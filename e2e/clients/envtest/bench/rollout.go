package main

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	appsapply "k8s.io/client-go/applyconfigurations/apps/v1"
	coreapply "k8s.io/client-go/applyconfigurations/core/v1"
	metaapply "k8s.io/client-go/applyconfigurations/meta/v1"
)

// rollout measures the way from no process to an available Deployment, and then one of 100 replicas.
func rollout(ctx context.Context, s side, dir string) (figures []figure, err error) {
	steps := []struct {
		name string
		want deployment
	}{
		{"start to an available Deployment", deployment{"first", "web:1", 1}},
		{"100 replicas made", deployment{"web", "web:1", 100}},
		{"100 replicas rolled", deployment{"web", "web:2", 100}},
	}
	phase := startMeter()
	err = withCluster(ctx, s, dir, 3, func(ctx context.Context, c *cluster) error {
		for _, step := range steps {
			if err := step.want.rollOut(ctx, c); err != nil {
				return err
			}
			figures = append(append(figures, phase.read(step.name)...), peakMemory(step.name))
			if err := eventually(ctx, func() error { return step.want.checkPods(ctx, c) }); err != nil {
				return err
			}
			phase = startMeter()
		}
		return nil
	})
	return figures, err
}

type deployment struct {
	name, image string
	replicas    int32
}

func (d deployment) labels() map[string]string { return map[string]string{"app": d.name} }

// rollOut applies the Deployment, and waits as `kubectl rollout status` does.
func (d deployment) rollOut(ctx context.Context, c *cluster) error {
	pod := coreapply.PodSpec().WithContainers(coreapply.Container().WithName("web").WithImage(d.image))
	spec := appsapply.DeploymentSpec().
		WithReplicas(d.replicas).
		WithSelector(metaapply.LabelSelector().WithMatchLabels(d.labels())).
		WithTemplate(coreapply.PodTemplateSpec().WithLabels(d.labels()).WithSpec(pod))
	api := c.AppsV1().Deployments(namespace)
	applied, err := api.Apply(ctx, appsapply.Deployment(d.name, namespace).WithSpec(spec), metav1.ApplyOptions{FieldManager: "bench"})
	if err != nil {
		return err
	}
	watch, err := api.Watch(ctx, metav1.SingleObject(applied.ObjectMeta))
	if err != nil {
		return err
	}
	defer watch.Stop()
	var status appsv1.DeploymentStatus
	for event := range watch.ResultChan() {
		if current, ok := event.Object.(*appsv1.Deployment); ok {
			status = current.Status
		}
		if status.ObservedGeneration == applied.Generation && status.Replicas == d.replicas &&
			status.UpdatedReplicas == d.replicas && status.AvailableReplicas == d.replicas {
			return nil
		}
	}
	return fmt.Errorf("the watch of %s ended at %+v", d.name, status)
}

// checkPods makes sure that the pods are what the Deployment's status says.
func (d deployment) checkPods(ctx context.Context, c *cluster) error {
	list, err := c.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=" + d.name})
	if err != nil {
		return err
	}
	if len(list.Items) != int(d.replicas) {
		return fmt.Errorf("%s has %d pods, not %d", d.name, len(list.Items), d.replicas)
	}
	for _, pod := range list.Items {
		if pod.Spec.NodeName == "" || pod.Status.Phase != corev1.PodRunning || pod.Spec.Containers[0].Image != d.image {
			return fmt.Errorf("%s does not run %s on a node", pod.Name, d.image)
		}
	}
	return nil
}
