package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

type client struct {
	// A service account.
	User string
	// "workers" pause after each response. "poll" sends Count requests at every tick, and "random"
	// at random times; neither waits for responses. "informers" restart at every tick.
	Kind  string
	Count int
	// The pause, or the mean time between ticks.
	Milliseconds float64
	// By which fraction a worker's pause varies.
	Jitter float64
	// Sent in turn: a method, and a path in the namespace. In it, # is the worker's number.
	Requests []string
	// Whether client-go retries after Retry-After, which is its default.
	Retry bool
	// client-go's own rate limit; 0 for none.
	QPS float32
}

// finishing lets requests outlast the run, because one that leaves its queue is logged as a 429.
type finishing struct{ http.RoundTripper }

func (f finishing) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Context().Err() == nil && !request.URL.Query().Has("watch") {
		request = request.WithContext(context.WithoutCancel(request.Context()))
	}
	return f.RoundTripper.RoundTrip(request)
}

func connect(config rest.Config, qps float32) *rest.RESTClient {
	scheme := runtime.NewScheme()
	check(corev1.AddToScheme(scheme))
	config.APIPath, config.GroupVersion = "/api", &corev1.SchemeGroupVersion
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.AcceptContentTypes = runtime.ContentTypeProtobuf
	config.QPS, config.DisableCompression = cmp.Or(qps, -1), true
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return finishing{next} })
	return must(rest.RESTClientFor(&config))
}

func (c client) run(ctx context.Context, config rest.Config) {
	config.Impersonate.UserName = "system:serviceaccount:" + namespace + ":" + c.User
	config.UserAgent = c.User + "/1"
	server := connect(config, c.QPS)
	var running sync.WaitGroup
	defer running.Wait()
	for number := range c.Count {
		running.Go(func() {
			// Every configuration gets the same pauses.
			random := rand.New(rand.NewPCG(uint64(c.Milliseconds), uint64(number)))
			tick := time.Now()
			for turn := 0; ctx.Err() == nil; turn++ {
				switch c.Kind {
				case "workers":
					c.send(ctx, server, number, turn)
					tick = time.Now().Add(c.pause(1 + c.Jitter*(2*random.Float64()-1)))
				case "poll":
					running.Go(func() { c.send(ctx, server, number, turn) })
					tick = tick.Add(c.pause(1))
				case "random":
					running.Go(func() { c.send(ctx, server, number, turn) })
					tick = tick.Add(c.pause(random.ExpFloat64()))
				case "informers":
					tick = tick.Add(c.pause(1))
					inform(ctx, server, tick)
				default:
					log.Fatalf("unknown kind of client %q", c.Kind)
				}
				select {
				case <-ctx.Done():
				case <-time.After(time.Until(tick)):
				}
			}
		})
	}
}

func (c client) pause(factor float64) time.Duration {
	return time.Duration(factor * c.Milliseconds * float64(time.Millisecond))
}

// send ignores failures: the audit log has them.
func (c client) send(ctx context.Context, server *rest.RESTClient, worker, turn int) {
	method, path, _ := strings.Cut(c.Requests[turn%len(c.Requests)], " ")
	path = inNamespace + strings.ReplaceAll(path, "#", fmt.Sprint(worker))
	request := server.Verb(method).RequestURI(path).SetHeader("Accept", runtime.ContentTypeJSON)
	if method == http.MethodPatch {
		request.SetHeader("Content-Type", "application/merge-patch+json")
		request.Body(fmt.Appendf(nil, `{"data":{"time":"%d"}}`, time.Now().UnixNano()))
	}
	if !c.Retry {
		request.MaxRetries(0)
	}
	if body, err := request.Stream(ctx); err == nil {
		_, _ = io.Copy(io.Discard, body)
		body.Close()
	}
}

func inform(ctx context.Context, server *rest.RESTClient, until time.Time) {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	source := cache.NewListWatchFromClient(server, "configmaps", namespace, fields.Everything())
	cache.NewSharedInformer(source, &corev1.ConfigMap{}, 0).RunWithContext(ctx)
}
