// Package connections runs client-go's exec, attach, logs and port-forward against the pod of connections/pod.yaml.
package connections

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/client-go/util/exec"
	"k8s.io/streaming/pkg/httpstream"
)

const namespace, pod = "connections", "target"

type streams = remotecommand.StreamOptions

// A client is one user with one protocol.
type client struct {
	*testing.T
	config   *rest.Config
	protocol string
}

func connect(t *testing.T, variable, protocol string) client {
	if os.Getenv("READER_KUBECONFIG") == "" {
		t.Skip("needs a real cluster: use e2e/clients/run PROGRAM connections")
	}
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv(variable))
	c := client{t, config, protocol}
	c.must(err)
	return c
}

func withEachProtocol(t *testing.T, test func(client)) {
	for _, protocol := range []string{"SPDY", "WebSocket", "fallback"} {
		t.Run(protocol, func(t *testing.T) { test(connect(t, "KUBECONFIG", protocol)) })
	}
}

func (c client) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c client) equal(got, want string) {
	c.Helper()
	if got != want {
		c.Fatalf("got %d bytes %.200q, want %d bytes %.200q", len(got), got, len(want), want)
	}
}

func (c client) fails(err error, want string) {
	c.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		c.Fatalf("got the error %v, want %q", err, want)
	}
}

func (c client) url(subresource string, options runtime.Object) *url.URL {
	request := core.NewForConfigOrDie(c.config).RESTClient().Post().Namespace(namespace).Resource("pods")
	return request.Name(pod).SubResource(subresource).VersionedParams(options, scheme.ParameterCodec).URL()
}

func (c client) stream(ctx context.Context, target *url.URL, s streams) error {
	old, err1 := remotecommand.NewSPDYExecutor(c.config, "POST", target)
	current, err2 := remotecommand.NewWebSocketExecutor(c.config, "GET", target.String())
	// The handshake fails as it does with a server that lacks v5.channel.k8s.io.
	refused, err3 := remotecommand.NewWebSocketExecutorForProtocols(c.config, "GET", target.String(), "v99.channel.k8s.io")
	fallback, err4 := remotecommand.NewFallbackExecutor(refused, old, httpstream.IsUpgradeFailure)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	executors := map[string]remotecommand.Executor{"SPDY": old, "WebSocket": current, "fallback": fallback}
	return executors[c.protocol].StreamWithContext(ctx, s)
}

func (c client) exec(container string, s streams, command ...string) error {
	options := &corev1.PodExecOptions{
		Container: container, Command: command,
		Stdin: s.Stdin != nil, Stdout: s.Stdout != nil, Stderr: s.Stderr != nil, TTY: s.Tty,
	}
	return c.stream(c.Context(), c.url("exec", options), s)
}

// forward returns a local address for the pod's port, and how the forwarding ends.
func (c client) forward(port int) (string, <-chan error, error) {
	target := c.url("portforward", &corev1.PodPortForwardOptions{})
	transport, upgrader, err := spdy.RoundTripperFor(c.config)
	c.must(err)
	old := spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, "POST", target)
	current, err := portforward.NewSPDYOverWebsocketDialerForStreaming(target, c.config)
	c.must(err)
	fallback := portforward.NewFallbackDialerForStreaming(current, old, httpstream.IsUpgradeFailure)
	dialer := map[string]httpstream.Dialer{"SPDY": old, "WebSocket": current, "fallback": fallback}[c.protocol]
	ready, ended := make(chan struct{}), make(chan error, 1)
	forwarder, err := portforward.NewOnAddressesForStreaming(
		dialer, []string{"127.0.0.1"}, []string{fmt.Sprint(":", port)}, c.Context().Done(), ready, nil, nil)
	c.must(err)
	go func() { ended <- forwarder.ForwardPorts() }()
	select {
	case err := <-ended:
		return "", nil, err
	case <-ready:
	}
	ports, err := forwarder.GetPorts()
	c.must(err)
	return fmt.Sprint("127.0.0.1:", ports[0].Local), ended, nil
}

func random(size int) string {
	data := make([]byte, size)
	rand.Read(data)
	return string(data)
}

func TestExecKeepsItsStreamsApartAndReportsTheExitCode(t *testing.T) {
	withEachProtocol(t, func(c client) {
		var out, errs bytes.Buffer
		err := c.exec("", streams{Stdin: strings.NewReader("in"), Stdout: &out, Stderr: &errs},
			"sh", "-c", `cat; printf %s "$0" >&2; exit 7`, "a+b &ü=%")
		var exit exec.CodeExitError
		if !errors.As(err, &exit) || exit.Code != 7 {
			c.Fatalf("got %v, want exit code 7", err)
		}
		c.equal(out.String(), "in")
		c.equal(errs.String(), "a+b &ü=%")
	})
}

func TestBinaryDataIsCopiedBothWays(t *testing.T) {
	withEachProtocol(t, func(c client) {
		data := random(4 << 20)
		c.must(c.exec("main", streams{Stdin: strings.NewReader(data)}, "sh", "-c", "cat >/tmp/go && echo"))
		var out bytes.Buffer
		c.must(c.exec("main", streams{Stdout: &out}, "cat", "/tmp/go"))
		c.equal(out.String(), data)
	})
}

type sizes chan *remotecommand.TerminalSize

func (s sizes) Next() *remotecommand.TerminalSize { return <-s }

func TestATerminalIsResized(t *testing.T) {
	withEachProtocol(t, func(c client) {
		queue, ended := make(sizes, 1), make(chan error, 1)
		defer close(queue)
		output, out := io.Pipe()
		script := `for size in "24 80" "50 132"; do until [ "$(stty size 2>&1)" = "$size" ]; do sleep 0.1; done; echo $size; done`
		go func() {
			defer out.Close()
			input, in := io.Pipe()
			defer in.Close()
			ended <- c.exec("main", streams{Stdin: input, Stdout: out, Tty: true, TerminalSizeQueue: queue}, "sh", "-c", script)
		}()
		lines := bufio.NewReader(output)
		for _, size := range []remotecommand.TerminalSize{{Width: 80, Height: 24}, {Width: 132, Height: 50}} {
			queue <- &size
			line, _ := lines.ReadString('\n')
			c.equal(line, fmt.Sprintf("%d %d\r\n", size.Height, size.Width))
		}
		c.must(<-ended)
	})
}

func TestAFailedExecSaysWhy(t *testing.T) {
	withEachProtocol(t, func(c client) {
		out := streams{Stdout: io.Discard}
		c.fails(c.exec("absent", out, "true"), "container absent is not valid for pod target")
		c.fails(c.exec("main", out, "absent"), "executable file not found")
		refusal := `unable to upgrade connection: container not found ("ended")`
		if c.protocol == "WebSocket" {
			refusal = "Internal error occurred: " + refusal
		}
		c.equal(fmt.Sprint(c.exec("ended", out, "true")), refusal)
	})
}

func TestAUserWithoutTheRightIsForbidden(t *testing.T) {
	withEachProtocol(t, func(c client) {
		c = connect(c.T, "READER_KUBECONFIG", c.protocol)
		c.fails(c.exec("main", streams{Stdout: io.Discard}, "true"), `resource "pods/exec"`)
		_, _, err := c.forward(7000)
		c.fails(err, `resource "pods/portforward"`)
	})
}

func TestAttachReachesTheContainersProcess(t *testing.T) {
	withEachProtocol(t, func(c client) {
		input, in := io.Pipe()
		defer in.Close()
		output, out := io.Pipe()
		target := c.url("attach", &corev1.PodAttachOptions{Container: "main", Stdin: true, Stdout: true})
		go func() { out.CloseWithError(c.stream(c.Context(), target, streams{Stdin: input, Stdout: out})) }()
		go fmt.Fprintln(in, c.protocol)
		line, err := bufio.NewReader(output).ReadString('\n')
		c.must(err)
		c.equal(line, "got "+c.protocol+"\n")
	})
}

func TestLogsAreReadAndFollowed(t *testing.T) {
	c := connect(t, "KUBECONFIG", "")
	pods := core.NewForConfigOrDie(c.config).Pods(namespace)
	tail, err := pods.GetLogs(pod, &corev1.PodLogOptions{Container: "ended", TailLines: new(int64(2))}).DoRaw(t.Context())
	c.must(err)
	c.equal(string(tail), "two\nthree\n")
	followed, err := pods.GetLogs(pod, &corev1.PodLogOptions{Follow: true}).Stream(t.Context())
	c.must(err)
	defer followed.Close()
	line, _ := bufio.NewReader(followed).ReadString('\n')
	c.equal(line, "started\n")
	c.fails(pods.GetLogs(pod, &corev1.PodLogOptions{Previous: true}).Do(t.Context()).Error(),
		`previous terminated container "main" in pod "target" not found`)
}

// echo sends data, and then a last word that it reads only after closing its half.
func echo(address, data string) error {
	connection, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer connection.Close()
	go io.WriteString(connection, data)
	got := make([]byte, len(data))
	if _, err := io.ReadFull(connection, got); err != nil || string(got) != data {
		return fmt.Errorf("the echo differs: %v", err)
	}
	io.WriteString(connection, "last")
	connection.(*net.TCPConn).CloseWrite()
	if rest, err := io.ReadAll(connection); string(rest) != "last" {
		return fmt.Errorf("got %q after the half-close: %v", rest, err)
	}
	return nil
}

func TestPortForwardCarriesSeveralConnections(t *testing.T) {
	withEachProtocol(t, func(c client) {
		address, _, err := c.forward(7000)
		c.must(err)
		var group sync.WaitGroup
		errs := make([]error, 4)
		for i := range errs {
			group.Go(func() { errs[i] = echo(address, random(1<<20)) })
		}
		group.Wait()
		c.must(errors.Join(errs...))
	})
}

func TestAClosedPortEndsTheForwarding(t *testing.T) {
	withEachProtocol(t, func(c client) {
		address, ended, err := c.forward(7001)
		c.must(err)
		c.fails(echo(address, "x"), "the echo differs")
		c.fails(<-ended, "lost connection to pod")
	})
}
