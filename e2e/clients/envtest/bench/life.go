package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// Each generation of each object is reconciled once.
const (
	kinds       = 10
	objects     = 100
	generations = 5
)

// life is an operator's test under envtest: start, 50 CRDs, 20 informers, 500 reconciles, stop.
func life(ctx context.Context, s side, dir string) ([]figure, error) {
	logs, err := os.Create(filepath.Join(dir, "kube-apiserver.log"))
	if err != nil {
		return nil, err
	}
	defer logs.Close()
	assets, server := *realDir, &envtest.APIServer{Err: logs}
	if s == ours {
		assets = filepath.Join(dir, "assets")
		if out, err := exec.Command(*program, "envtest-assets", assets).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("envtest-assets: %w: %s", err, out)
		}
		if *storage != "" {
			server.Configure().Set("storage-backend", *storage)
		}
	}
	server.Path = filepath.Join(assets, "kube-apiserver")
	environment := &envtest.Environment{
		ControlPlane:             envtest.ControlPlane{APIServer: server, Etcd: &envtest.Etcd{Path: filepath.Join(assets, "etcd")}},
		UseExistingCluster:       new(false),
		ControlPlaneStartTimeout: *timeout,
		ControlPlaneStopTimeout:  *timeout,
	}
	crds := definitions()

	whole := startMeter()
	phases, err := startAndTest(ctx, environment, crds)
	memory := peakMemory("in all")
	stopping := startMeter()
	err = errors.Join(err, environment.Stop())
	return slices.Concat(whole.read("in all"), []figure{memory}, phases, stopping.read("stop")), err
}

func startAndTest(ctx context.Context, environment *envtest.Environment, crds []*definition) ([]figure, error) {
	phase := startMeter()
	server, err := environment.Start()
	if err != nil {
		return nil, err
	}
	figures := phase.read("start")

	phase = startMeter()
	if _, err := envtest.InstallCRDs(server, envtest.CRDInstallOptions{CRDs: crds, MaxTime: *timeout}); err != nil {
		return nil, err
	}
	figures = append(figures, phase.read("50 CRDs")...)

	phase = startMeter()
	o, err := newOperator(ctx, server, crds)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() { cancel(o.Start(ctx)) })
	defer running.Wait()
	defer cancel(nil)
	if !o.GetCache().WaitForCacheSync(ctx) {
		return nil, fmt.Errorf("starting the informers: %w", context.Cause(ctx))
	}
	figures = append(figures, phase.read("20 informers")...)

	phase = startMeter()
	for generation := int64(1); generation <= generations; generation++ {
		if err := o.advance(ctx, generation); err != nil {
			return nil, err
		}
	}
	return append(figures, phase.read("500 reconciles")...), o.check(ctx)
}

// An operator reconciles ten custom kinds of all sizes, and also watches ten built-in ones.
type operator struct {
	ctrl.Manager
	crds   []*definition
	writes atomic.Int64
}

func newOperator(ctx context.Context, server *rest.Config, crds []*definition) (*operator, error) {
	manager, err := ctrl.NewManager(server, ctrl.Options{
		Metrics:    metrics.Options{BindAddress: "0"},
		Controller: config.Controller{SkipNameValidation: new(true)},
	})
	if err != nil {
		return nil, err
	}
	o := &operator{Manager: manager, crds: crds}
	watched := []client.Object{
		&corev1.ConfigMap{}, &corev1.Namespace{}, &corev1.PersistentVolumeClaim{}, &corev1.Pod{}, &corev1.Secret{},
		&corev1.Service{}, &corev1.ServiceAccount{}, &appsv1.Deployment{}, &appsv1.StatefulSet{}, &batchv1.Job{},
	}
	for i := range kinds {
		kind := o.object(i)
		watched = append(watched, kind)
		controller := ctrl.NewControllerManagedBy(manager).For(kind).WithEventFilter(predicate.GenerationChangedPredicate{})
		if err := controller.Complete(o.reconciler(kind)); err != nil {
			return nil, err
		}
	}
	for _, kind := range watched {
		if _, err := manager.GetCache().GetInformer(ctx, kind); err != nil {
			return nil, err
		}
	}
	return o, nil
}

// object is the i-th object as it is created. The kinds take turns.
func (o *operator) object(i int) *unstructured.Unstructured {
	crd := o.crds[i%kinds*len(o.crds)/kinds].Spec
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": crd.Group + "/v1",
		"kind":       crd.Names.Kind,
		"metadata":   map[string]any{"namespace": namespace, "name": fmt.Sprint("widget-", i)},
		"spec":       map[string]any{"replicas": int64(1), "image": "widget:1", "section0": map[string]any{"name": "main"}},
	}}
}

func (o *operator) reconciler(kind *unstructured.Unstructured) reconcile.Func {
	return func(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
		object := kind.DeepCopy()
		if err := o.GetCache().Get(ctx, request.NamespacedName, object); err != nil {
			return ctrl.Result{}, err
		}
		object.Object["status"] = map[string]any{
			"observedGeneration": object.GetGeneration(),
			"conditions": []any{map[string]any{
				"type": "Ready", "status": "True", "reason": "Reconciled", "lastTransitionTime": time.Now().Format(time.RFC3339),
			}},
		}
		o.writes.Add(1)
		return ctrl.Result{}, o.GetClient().Status().Update(ctx, object)
	}
}

// advance brings all objects to a generation, and waits until the informers have their new status.
func (o *operator) advance(ctx context.Context, generation int64) (err error) {
	for i := range objects {
		if generation == 1 {
			err = o.GetClient().Create(ctx, o.object(i))
		} else {
			err = o.scale(ctx, i, generation)
		}
		if err != nil {
			return err
		}
	}
	return eventually(ctx, func() error {
		for i := range objects {
			object := o.object(i)
			if err := o.GetCache().Get(ctx, client.ObjectKeyFromObject(object), object); err != nil {
				return err
			}
			if seen, _, _ := unstructured.NestedInt64(object.Object, "status", "observedGeneration"); seen != generation {
				return fmt.Errorf("%s has the status of generation %d, not %d", object.GetName(), seen, generation)
			}
		}
		return nil
	})
}

func (o *operator) scale(ctx context.Context, i int, replicas int64) error {
	patch := fmt.Appendf(nil, `{"spec":{"replicas":%d}}`, replicas)
	return o.GetClient().Patch(ctx, o.object(i), client.RawPatch(types.MergePatchType, patch))
}

// check makes sure that both sides did the same work, with defaults and CEL rules in force.
func (o *operator) check(ctx context.Context) error {
	if writes := o.writes.Load(); writes != objects*generations {
		return fmt.Errorf("%d status writes, not %d", writes, objects*generations)
	}
	for i := range kinds {
		if err := o.scale(ctx, i, 11); err == nil || !strings.Contains(err.Error(), tooManyReplicas) {
			return fmt.Errorf("%s did not enforce its rule: %v", o.object(i).GetKind(), err)
		}
	}
	return nil
}
