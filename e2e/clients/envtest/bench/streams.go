package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"
)

const (
	streamingPod = "streaming"
	// turns is into how many parts a transfer is cut. The sides alternate, since the machine's speed varies.
	turns = 50
	// openStreams are held for each protocol.
	openStreams = 200
	// usedBytes pass through each of those in each direction, so that its buffers have grown.
	usedBytes = 128 << 10
	// stalledFor is how long a container writes to a client that has stopped reading.
	stalledFor = 3 * time.Second
)

// A rival is a running side with its figures.
type rival struct {
	*cluster
	side    side
	figures []figure
}

// streams measures exec and port-forward. All sides run at once, and share one kubelet.
func streams(ctx context.Context, sides []side, dir string) (map[side][]figure, error) {
	kubelet := startStreamingKubelet()
	defer kubelet.Close()
	certificate, key, err := cert.GenerateSelfSignedCertKey("localhost", nil, nil)
	pair := filepath.Join(dir, "pair.pem")
	if err := errors.Join(err, os.WriteFile(pair, append(certificate, key...), 0o600)); err != nil {
		return nil, err
	}
	flags := []string{"--kubelet-client-certificate=" + pair, "--kubelet-client-key=" + pair,
		"--tls-cert-file=" + pair, "--tls-private-key-file=" + pair, "--disable-admission-plugins=ServiceAccount"}
	var rivals []*rival
	var startRest func(ctx context.Context) error
	startRest = func(ctx context.Context) error {
		if len(rivals) == len(sides) {
			return measureStreams(ctx, rivals)
		}
		s := sides[len(rivals)]
		own, err := os.MkdirTemp(dir, "side")
		if err != nil {
			return err
		}
		return withCluster(ctx, s, own, 0, func(ctx context.Context, c *cluster) error {
			if err := c.addStreamingPod(ctx, kubelet.Listener.Addr().(*net.TCPAddr)); err != nil {
				return err
			}
			rivals = append(rivals, &rival{cluster: c, side: s})
			return startRest(ctx)
		}, flags...)
	}
	err = startRest(ctx)
	figures := map[side][]figure{}
	for _, r := range rivals {
		figures[r.side] = r.figures
	}
	return figures, err
}

func (c *cluster) addStreamingPod(ctx context.Context, kubelet *net.TCPAddr) error {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node"}}
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: kubelet.IP.String()}}
	node.Status.DaemonEndpoints.KubeletEndpoint.Port = int32(kubelet.Port)
	if _, err := c.CoreV1().Nodes().Create(ctx, node, metav1.CreateOptions{}); err != nil {
		return err
	}
	_, err := c.CoreV1().Pods(namespace).Create(ctx, &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: streamingPod},
		Spec:       corev1.PodSpec{NodeName: node.Name, Containers: []corev1.Container{{Name: "main", Image: "none"}}},
	}, metav1.CreateOptions{})
	return err
}

// measureStreams measures memory first, before a transfer has left free memory that streams could take.
func measureStreams(ctx context.Context, rivals []*rival) error {
	for _, r := range rivals {
		if err := r.holdStreams(ctx); err != nil {
			return fmt.Errorf("on %s: %w", r.side, err)
		}
	}
	for _, p := range protocols {
		if err := errors.Join(transfer(ctx, rivals, p, false), transfer(ctx, rivals, p, true)); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// holdStreams adds the streams of one protocol after the other. All stay open, so none reuses another's memory.
func (r *rival) holdStreams(ctx context.Context) error {
	ctx, closeAll := context.WithCancel(ctx)
	defer closeAll()
	// The first stream of a protocol also loads its code.
	for _, p := range protocols {
		if _, err := r.openUsed(ctx, p); err != nil {
			return err
		}
	}
	for _, p := range protocols {
		before, err := r.liveMegabytes(ctx)
		if err != nil {
			return err
		}
		var last io.ReadWriter
		for range openStreams {
			if last, err = r.openUsed(ctx, p); err != nil {
				return err
			}
		}
		if err := binary.Write(last, binary.BigEndian, order{Size: 1 << 40}); err != nil {
			return err
		}
		time.Sleep(stalledFor)
		after, err := r.liveMegabytes(ctx)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("%s: added memory of %d streams", p.name, openStreams)
		r.figures = append(r.figures, figure{name, megabytes, after - before})
		// More than all buffers on the way hold, so the stream has survived its pause.
		if err := (order{Size: 50e6}).check(last); err != nil {
			return fmt.Errorf("%s after a pause: %w", p.name, err)
		}
	}
	return nil
}

func (r *rival) openUsed(ctx context.Context, p protocol) (io.ReadWriter, error) {
	stream, err := p.open(ctx, r.cluster, p.webSocket)
	for _, upload := range []bool{false, true} {
		if err == nil {
			err = order{Upload: upload, Size: usedBytes}.run(stream)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.name, err)
	}
	return stream, nil
}

// liveMegabytes is kube-apiserver's heap and stacks after a garbage collection, because its resident memory
// depends on when the last one ran. For this server it is the resident memory.
func (r *rival) liveMegabytes(ctx context.Context) (float64, error) {
	if r.side == ours {
		return float64(statusField(r.pid, "VmRSS")) * 1024 / 1e6, nil
	}
	// The second collection empties Go's pools.
	for range 2 {
		if _, err := r.RESTClient().Get().AbsPath("/debug/pprof/heap").Param("gc", "1").DoRaw(ctx); err != nil {
			return 0, err
		}
	}
	metrics, err := r.RESTClient().Get().AbsPath("/metrics").SetHeader("Accept", "text/plain").DoRaw(ctx)
	if err != nil {
		return 0, err
	}
	total := 0.0
	for _, name := range []string{"go_gc_heap_live_bytes", "go_memstats_stack_inuse_bytes"} {
		var value float64
		_, rest, _ := strings.Cut(string(metrics), "\n"+name+" ")
		if _, err := fmt.Sscan(rest, &value); err != nil {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
		total += value / 1e6
	}
	return total, nil
}

// transfer sends the volume through one stream of each side.
func transfer(ctx context.Context, rivals []*rival, p protocol, upload bool) error {
	ctx, closeAll := context.WithCancel(ctx)
	defer closeAll()
	type tally struct {
		stream          io.ReadWriter
		wall, processor time.Duration
	}
	tallies := make([]tally, len(rivals))
	for i, r := range rivals {
		var err error
		if tallies[i].stream, err = r.openUsed(ctx, p); err != nil {
			return fmt.Errorf("on %s: %w", r.side, err)
		}
	}
	size := int64(*volume) * 1e6 / turns
	for turn := range int64(turns) {
		for i, r := range rivals {
			used, begin := processorTimeOf(r.pid), time.Now()
			if err := (order{upload, turn * size, size}).run(tallies[i].stream); err != nil {
				return fmt.Errorf("on %s: %w", r.side, err)
			}
			tallies[i].wall += time.Since(begin)
			tallies[i].processor += processorTimeOf(r.pid) - used
		}
	}
	name := p.name + ", from the pod"
	if upload {
		name = p.name + ", to the pod"
	}
	for i, r := range rivals {
		r.figures = append(r.figures, figure{name + ": wall time", seconds, tallies[i].wall.Seconds()},
			figure{name + ": processor time", seconds, tallies[i].processor.Seconds()})
	}
	return nil
}
