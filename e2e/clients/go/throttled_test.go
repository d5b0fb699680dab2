package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
)

const latency = 10 * time.Millisecond

// distant delays responses. With lateBody it makes a body cross its rejection, as on a real network.
type distant struct{ net.Conn }

func (d distant) Read(into []byte) (int, error) {
	defer time.Sleep(latency)
	return d.Conn.Read(into)
}

type lateBody struct{}

func (lateBody) Read(into []byte) (int, error) {
	time.Sleep(latency / 2)
	return copy(into, "{}"), io.EOF
}

// limitCreates sends a user's creates to a priority level that has one seat and no queue.
func limitCreates(t *testing.T, admin kubernetes.Interface, user string) {
	level := limitedLevel("one-seat", 1)
	level.Spec.Limited.BorrowingLimitPercent = new(int32)
	_, err := admin.FlowcontrolV1().PriorityLevelConfigurations().Create(t.Context(), level, metav1.CreateOptions{})
	must(t, err)
	all := []string{"*"}
	schema := flowSchema(level.Name, nil)
	schema.Spec.MatchingPrecedence = 2
	schema.Spec.PriorityLevelConfiguration.Name = level.Name
	schema.Spec.Rules = []flowcontrolv1.PolicyRulesWithSubjects{{
		Subjects:      []flowcontrolv1.Subject{userSubject(user)},
		ResourceRules: []flowcontrolv1.ResourcePolicyRule{{Verbs: []string{"create"}, APIGroups: all, Resources: all, Namespaces: all}},
	}}
	_, err = admin.FlowcontrolV1().FlowSchemas().Create(t.Context(), schema, metav1.CreateOptions{})
	must(t, err)
}

// $THROTTLED_WRITES sets the number of writes.
func TestAnInformerSurvivesWritesThatGetA429(t *testing.T) {
	writes, err := strconv.ParseInt(cmp.Or(os.Getenv("THROTTLED_WRITES"), "5000"), 10, 64)
	must(t, err)
	server := startServer(t, "--max-requests-inflight=100", "--max-mutating-requests-inflight=100", "--request-timeout=1h")
	config := configFrom(t, server.kubeconfig())
	admin := typed(t, config)
	limitCreates(t, admin, "throttled")

	var connections atomic.Int64
	config, seen := recording(as(config, "throttled", "apiserver:administrators"))
	config.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		connections.Add(1)
		connection, err := new(net.Dialer).DialContext(ctx, network, address)
		return distant{connection}, err
	}
	client := typed(t, config)
	factory := informers.NewSharedInformerFactory(client, 0)
	cached := factory.Core().V1().ConfigMaps().Lister().ConfigMaps("default")
	factory.Start(t.Context().Done())
	factory.WaitForCacheSync(t.Context().Done())

	create := func(body io.Reader) error {
		request := client.CoreV1().RESTClient().Post().Namespace("default").Resource("configmaps")
		return request.Param("dryRun", "All").MaxRetries(0).Body(body).Do(t.Context()).Error()
	}
	// A create whose body does not end holds the seat. It is too large to be sent before it has that seat.
	endless, sender := io.Pipe()
	go func() { endless.CloseWithError(create(endless)) }()
	defer sender.Close()
	_, err = sender.Write(make([]byte, 2<<20))
	must(t, err)

	var sent atomic.Int64
	var writers sync.WaitGroup
	failures := make([]error, 50)
	for writer := range failures {
		writers.Go(func() {
			for failures[writer] == nil && sent.Add(1) <= writes {
				if err := create(lateBody{}); !apierrors.IsTooManyRequests(err) {
					failures[writer] = fmt.Errorf("got %v, want a 429", err)
				}
			}
		})
	}
	writers.Wait()
	must(t, errors.Join(failures...))

	object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "last"}}
	_, err = admin.CoreV1().ConfigMaps("default").Create(t.Context(), object, metav1.CreateOptions{})
	must(t, err)
	eventually(t, "the informer has the last object", func() bool {
		_, err := cached.Get(object.Name)
		return err == nil
	})
	equal(t, "connections", connections.Load(), 1)
	equal(t, "watches", seen.with("watch=true"), 1)
}
