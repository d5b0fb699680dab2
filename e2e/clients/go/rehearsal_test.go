package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientfeatures "k8s.io/client-go/features"
	featurestesting "k8s.io/client-go/features/testing"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const faults = "/apis/rehearsal.apiserver.test/v1alpha1/faults"

// rehearsal is one run of a recipe in manifests/rehearsal.
type rehearsal struct {
	t                *testing.T
	recipe           string
	admin, developer *kubernetes.Clientset
	namespace        string
}

type faultStatus struct{ Matched, Fired, Holding int }

// rehearse runs a test of a recipe $REHEARSAL_ROUNDS times, or once.
func rehearse(t *testing.T, recipe string, test func(*testing.T, *rehearsal)) {
	rounds, _ := strconv.Atoi(os.Getenv("REHEARSAL_ROUNDS"))
	for round := range max(rounds, 1) {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			admin := typed(t, config(t))
			developer := typed(t, as(config(t), "developer", "apiserver:administrators"))
			r := &rehearsal{t, recipe, admin, developer, namespace(t, admin)}
			t.Cleanup(r.end)
			test(t, r)
		})
	}
}

func (r *rehearsal) begin() {
	manifest, err := os.ReadFile("../../../manifests/rehearsal/" + r.recipe + ".yaml")
	must(r.t, err)
	if r.recipe == "expired-watch" {
		// A watch of an earlier test could still be open on the server, and use up the Fault.
		manifest = bytes.Replace(manifest, []byte(`namespaces: ["*"]`), fmt.Appendf(nil, "namespaces: [%q]", r.namespace), 1)
	}
	post := r.admin.RESTClient().Post().AbsPath(faults).SetHeader("Content-Type", "application/yaml")
	_, err = post.SetHeader("Accept", "application/json").Body(manifest).DoRaw(r.t.Context())
	must(r.t, err)
}

func (r *rehearsal) end() {
	_, err := r.admin.RESTClient().Delete().AbsPath(faults).SetHeader("Accept", "application/json").DoRaw(context.Background())
	must(r.t, err)
}

func (r *rehearsal) status() faultStatus {
	body, err := r.admin.RESTClient().Get().AbsPath(faults, r.recipe).SetHeader("Accept", "application/json").DoRaw(r.t.Context())
	must(r.t, err)
	var fault struct{ Status faultStatus }
	must(r.t, json.Unmarshal(body, &fault))
	return fault.Status
}

func (r *rehearsal) create(client *kubernetes.Clientset, name string) error {
	object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}}
	_, err := client.CoreV1().ConfigMaps(r.namespace).Create(r.t.Context(), object, metav1.CreateOptions{})
	return err
}

// inform runs the developer's informer of ConfigMaps. The result tells whether it knows a name.
func (r *rehearsal) inform() func(name string) bool {
	factory := informers.NewSharedInformerFactoryWithOptions(r.developer, 0, informers.WithNamespace(r.namespace))
	cached := factory.Core().V1().ConfigMaps().Lister().ConfigMaps(r.namespace)
	factory.Start(r.t.Context().Done())
	r.t.Cleanup(factory.Shutdown)
	return func(name string) bool {
		_, err := cached.Get(name)
		return err == nil
	}
}

func TestRehearsalOfTooManyRequests(t *testing.T) {
	rehearse(t, "too-many-requests", func(t *testing.T, r *rehearsal) {
		r.begin()
		equal(t, "the error is a 429", apierrors.IsTooManyRequests(r.create(r.developer, "a")), true)
		equal(t, "after ten retries", r.status(), faultStatus{Matched: 11, Fired: 11})
		must(t, r.create(r.developer, "a"))
		equal(t, "at the end", r.status(), faultStatus{Matched: 21, Fired: 20})
	})
}

func TestRehearsalOfALostResponse(t *testing.T) {
	rehearse(t, "lost-response", func(t *testing.T, r *rehearsal) {
		r.begin()
		err := r.create(r.developer, "a")
		_, isStatus := err.(apierrors.APIStatus)
		equal(t, "an error without a Status", err != nil && !isStatus, true)
		equal(t, "it was stored", apierrors.IsAlreadyExists(r.create(r.developer, "a")), true)
		equal(t, "at the end", r.status(), faultStatus{Matched: 2, Fired: 1})
	})
}

func TestRehearsalOfAnExpiredWatch(t *testing.T) {
	rehearse(t, "expired-watch", func(t *testing.T, r *rehearsal) {
		must(t, r.create(r.admin, "old"))
		has := r.inform()
		eventually(t, "the first list", func() bool { return has("old") })

		r.begin()
		must(t, r.admin.CoreV1().ConfigMaps(r.namespace).Delete(t.Context(), "old", metav1.DeleteOptions{}))
		must(t, r.create(r.admin, "new"))
		eventually(t, "the second list", func() bool { return has("new") && !has("old") })
		equal(t, "expired watches", r.status().Fired, 1)
	})
}

// Nothing is written until the informer is back, so its new list has the version that expired.
func TestRehearsalOfAnExpiredWatchOnAnIdleServer(t *testing.T) {
	for _, streaming := range []bool{true, false} {
		t.Run(fmt.Sprintf("streaming=%t", streaming), func(t *testing.T) {
			featurestesting.SetFeatureDuringTest(t, clientfeatures.WatchListClient, streaming)
			rehearse(t, "expired-watch", func(t *testing.T, r *rehearsal) {
				must(t, r.create(r.admin, "old"))
				has := r.inform()
				eventually(t, "the first list", func() bool { return has("old") })

				r.begin()
				eventually(t, "the second watch", func() bool { return r.status().Matched >= 2 })

				// One after the other, so that a single further list cannot deliver both.
				for _, name := range []string{"a", "b"} {
					must(t, r.create(r.admin, name))
					eventually(t, "the event of "+name, func() bool { return has(name) })
				}
				equal(t, "the second watch was served", r.status(), faultStatus{Matched: 2, Fired: 1})
			})
		})
	}
}

func TestRehearsalOfAStarvedLeaderElection(t *testing.T) {
	rehearse(t, "starved-leader-election", func(t *testing.T, r *rehearsal) {
		leads := make(chan bool, 4)
		elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
			Lock: &resourcelock.LeaseLock{
				LeaseMeta:  metav1.ObjectMeta{Namespace: r.namespace, Name: "leader"},
				Client:     r.developer.CoordinationV1(),
				LockConfig: resourcelock.ResourceLockConfig{Identity: "a"},
			},
			LeaseDuration: 3 * time.Second,
			RenewDeadline: time.Second,
			RetryPeriod:   100 * time.Millisecond,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(context.Context) { leads <- true },
				OnStoppedLeading: func() { leads <- false },
			},
		})
		must(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		go elector.Run(ctx)
		equal(t, "it leads", <-leads, true)

		r.begin()
		equal(t, "it leads while it is starved", <-leads, false)
		must(t, ctx.Err())
		equal(t, "the level is occupied", r.status().Holding, 1)

		r.end()
		go elector.Run(ctx)
		equal(t, "it leads again", <-leads, true)
	})
}
