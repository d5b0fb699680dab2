package specs

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/util/exec"
)

// messages reads a WebSocket to its end.
func (s scenario) messages(path, protocol string) (all []string) {
	s.Helper()
	location := s.url(path)
	location.Scheme = "wss"
	config, err := websocket.NewConfig(location.String(), "http://localhost")
	must(s.T, err)
	config.Protocol = []string{protocol}
	config.TlsConfig, err = rest.TLSConfigFor(s.cluster.config)
	must(s.T, err)
	socket, err := config.DialContext(s.Context())
	must(s.T, err)
	defer socket.Close()
	must(s.T, socket.SetDeadline(time.Now().Add(patience)))
	for {
		var message string
		err := websocket.Message.Receive(socket, &message)
		if errors.Is(err, io.EOF) {
			return all
		}
		must(s.T, err)
		all = append(all, message)
	}
}

// forward sends bytes to a port of the pod "backend" through the WebSocket tunnel. It returns the data and error streams.
func (s scenario) forward(port, input string) (string, string) {
	s.Helper()
	dialer, err := portforward.NewSPDYOverWebsocketDialer(s.url("pods/backend/portforward"), s.cluster.config)
	must(s.T, err)
	connection, protocol, err := dialer.Dial(portforward.PortForwardProtocolV1Name)
	must(s.T, err)
	defer connection.Close()
	equal(s.T, "protocol", protocol, portforward.PortForwardProtocolV1Name)
	defer time.AfterFunc(patience, func() { connection.Close() }).Stop()
	open := func(kind string) io.ReadWriter {
		headers := http.Header{}
		headers.Set(corev1.StreamType, kind)
		headers.Set(corev1.PortHeader, port)
		headers.Set(corev1.PortForwardRequestIDHeader, "0")
		stream, err := connection.CreateStream(headers)
		must(s.T, err)
		return stream
	}
	read := func(stream io.Reader) string {
		text, err := io.ReadAll(stream)
		must(s.T, err)
		return string(text)
	}
	failures, data := open(corev1.StreamTypeError), open(corev1.StreamTypeData)
	_, err = io.WriteString(data, input)
	must(s.T, err)
	return read(data), read(failures)
}

func TestContainersStreams(t *testing.T) {
	b := inRealCluster(t).startBackend("serve")
	const lines = "one\ntwo\nthree\n"
	b.startPod("shell", `command: [sh, -c, "echo one; echo two; echo three; cat; echo closed"], stdin: true, stdinOnce: true`, "")
	eventually(t, "the pod has written", func() bool { return b.logs("shell", corev1.PodLogOptions{}) == lines })

	b.step("exec over channel.k8s.io numbers its channels", func(s scenario) {
		channels := map[byte]string{}
		for _, message := range s.messages(execPath("shell", "sh", "-c", "echo out; echo err >&2")+"&stdout=1&stderr=1", "channel.k8s.io") {
			if message != "" {
				channels[message[0]] += message[1:]
			}
		}
		equal(s.T, "stdout", channels[1], "out\n")
		equal(s.T, "stderr", channels[2], "err\n")
		equal(s.T, "error", channels[3], "")
	})
	b.step("logs come over a WebSocket", func(s scenario) {
		equal(s.T, "log", strings.Join(s.messages("pods/shell/log?container=main", "binary.k8s.io"), ""), lines)
	})
	b.step("logs are filtered", func(s scenario) {
		equal(s.T, "tail", s.logs("shell", corev1.PodLogOptions{TailLines: new(int64(1))}), "three\n")
		equal(s.T, "limit", s.logs("shell", corev1.PodLogOptions{LimitBytes: new(int64(2))}), "on")
		equal(s.T, "the last day", s.logs("shell", corev1.PodLogOptions{SinceSeconds: new(int64(86400))}), lines)
		eventually(s.T, "the last second is empty", func() bool {
			return s.logs("shell", corev1.PodLogOptions{SinceSeconds: new(int64(1))}) == ""
		})
		stamp, line, _ := strings.Cut(s.logs("shell", corev1.PodLogOptions{TailLines: new(int64(1)), Timestamps: true}), " ")
		_, err := time.Parse(time.RFC3339Nano, stamp)
		must(s.T, err)
		equal(s.T, "line after the time", line, "three\n")
	})
	b.step("exec over v5 closes stdin and returns the exit code", func(s scenario) {
		stdout, stderr, err := s.stream(execPath("shell", "sh", "-c", "cat; echo closed >&2; exit 7"), "input")
		exit, isExit := errors.AsType[exec.CodeExitError](err)
		if !isExit || exit.Code != 7 {
			s.Fatalf("want exit code 7, got %v", err)
		}
		equal(s.T, "stdout", stdout, "input")
		equal(s.T, "stderr", stderr, "closed\n")
	})
	b.step("attach over v5 closes stdin, and a followed log ends with the container", func(s scenario) {
		followed, err := shared.typed.CoreV1().Pods(s.namespace).GetLogs("shell", &corev1.PodLogOptions{Follow: true}).
			Timeout(patience).Stream(s.Context())
		must(s.T, err)
		defer followed.Close()
		// The runtime may connect stdout too late for the echo, so only the log is sure to have it.
		_, _, err = s.stream("pods/shell/attach?tty=false", "attached\n")
		must(s.T, err)
		text, err := io.ReadAll(followed)
		must(s.T, err)
		equal(s.T, "log", string(text), lines+"attached\nclosed\n")
	})
	for where, port := range map[string]string{"all addresses": "8081", "loopback": "8082"} {
		b.step("the tunnel forwards to a port on "+where, func(s scenario) {
			data, failure := s.forward(port, "GET /forwarded HTTP/1.0\r\n\r\n")
			equal(s.T, "error stream", failure, "")
			_, body, _ := strings.Cut(data, "\r\n\r\n")
			equal(s.T, "response", body, "http:"+port+` GET /forwarded ""`)
		})
	}
}
