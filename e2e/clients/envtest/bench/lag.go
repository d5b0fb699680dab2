package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// The writes come in bursts, like those of a reconcile.
const (
	lagWrites = 600
	burst     = 3
	pause     = 10 * time.Millisecond
)

// lag measures the time from a write's response to its event, on every watch. While an event is late, a
// controller does not find its own write in its cache. A negative lag means that the event came first.
func lag(ctx context.Context, s side, dir string) (figures []figure, err error) {
	err = withCluster(ctx, s, dir, 0, func(ctx context.Context, c *cluster) error {
		for _, watches := range []int{1, 30, 500} {
			name, phase := fmt.Sprint(watches, " watching"), startMeter()
			lags, err := measureLags(ctx, c, watches)
			if err != nil {
				return err
			}
			figures = append(append(figures, phase.read(name)...), peakMemory(name),
				figure{name + ": late events", percent, percentLate(lags)},
				figure{name + ": median lag", micros, median(lags)})
		}
		return nil
	})
	return figures, err
}

// measureLags gives each event's lag in microseconds. Neither events nor responses are decoded, so that
// the client delays them as little as it can.
func measureLags(ctx context.Context, c *cluster, watches int) ([]float64, error) {
	own := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("lag-", watches)}}
	if _, err := c.CoreV1().Namespaces().Create(ctx, own, metav1.CreateOptions{}); err != nil {
		return nil, err
	}
	request := func(verb string) *rest.Request {
		return c.CoreV1().RESTClient().Verb(verb).Namespace(own.Name).Resource("podtemplates").
			SetHeader("Accept", "application/json").SetHeader("Content-Type", "application/json")
	}
	arrivals := make([][]time.Time, watches)
	var reading sync.WaitGroup
	for i := range watches {
		stream, err := request("GET").Param("watch", "true").Param("resourceVersion", "0").Stream(ctx)
		if err != nil {
			return nil, err
		}
		defer stream.Close()
		reading.Go(func() { arrivals[i] = readArrivals(stream) })
	}
	responses := make([]time.Time, lagWrites)
	for i := range responses {
		if i%burst == 0 {
			time.Sleep(pause)
		}
		body := fmt.Appendf(nil, `{"metadata":{"name":%s},"template":{"spec":{"containers":[{"name":"web","image":"web:1"}]}}}`, quotedName(i))
		if _, err := request("POST").Body(body).DoRaw(ctx); err != nil {
			return nil, err
		}
		responses[i] = time.Now()
	}
	reading.Wait()
	var lags []float64
	for _, watch := range arrivals {
		if len(watch) != lagWrites {
			return nil, fmt.Errorf("one of %d watches got only %d of %d events in order", watches, len(watch), lagWrites)
		}
		for i, arrival := range watch {
			lags = append(lags, arrival.Sub(responses[i]).Seconds()*1e6)
		}
	}
	return lags, nil
}

// readArrivals notes when each write's event comes. It stops at the first that is out of order.
func readArrivals(stream io.Reader) []time.Time {
	arrivals := make([]time.Time, 0, lagWrites)
	events := bufio.NewScanner(stream)
	for i := 0; i < lagWrites && events.Scan() && bytes.Contains(events.Bytes(), quotedName(i)); i++ {
		arrivals = append(arrivals, time.Now())
	}
	return arrivals
}

func quotedName(write int) []byte { return fmt.Appendf(nil, `"write-%d"`, write) }

func percentLate(lags []float64) float64 {
	late := 0
	for _, lag := range lags {
		if lag > 0 {
			late++
		}
	}
	return 100 * float64(late) / float64(len(lags))
}
