package main

import (
	"context"
	"io"
	"net/http"
	"net/url"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"
)

// A protocol is one way in which client-go reaches a container. A stream ends with its context.
type protocol struct {
	name      string
	open      func(ctx context.Context, c *cluster, webSocket bool) (io.ReadWriter, error)
	webSocket bool
}

// WebSocket is kubectl's default.
var protocols = []protocol{
	{"exec over WebSocket", openExec, true},
	{"exec over SPDY", openExec, false},
	{"port-forward over WebSocket", openPort, true},
	{"port-forward over SPDY", openPort, false},
}

func (c *cluster) podURL(subresource string) *url.URL {
	return c.CoreV1().RESTClient().Post().Namespace(namespace).Resource("pods").Name(streamingPod).
		SubResource(subresource).URL()
}

func openExec(ctx context.Context, c *cluster, webSocket bool) (io.ReadWriter, error) {
	target := c.podURL("exec")
	target.RawQuery = "command=obey&stdin=true&stdout=true&stderr=true"
	executor, err := remotecommand.NewSPDYExecutor(c.config, http.MethodPost, target)
	if webSocket {
		executor, err = remotecommand.NewWebSocketExecutor(c.config, http.MethodGet, target.String())
	}
	if err != nil {
		return nil, err
	}
	stdin, input := io.Pipe()
	output, stdout := io.Pipe()
	go func() {
		err := executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdin: stdin, Stdout: stdout, Stderr: io.Discard})
		stdin.CloseWithError(err)
		stdout.CloseWithError(err)
	}()
	return struct {
		io.Reader
		io.Writer
	}{output, input}, nil
}

// openPort opens the two streams of one forwarded connection, without a local socket.
func openPort(ctx context.Context, c *cluster, webSocket bool) (io.ReadWriter, error) {
	dialer, err := portDialer(c, webSocket)
	if err != nil {
		return nil, err
	}
	connection, _, err := dialer.Dial(portforward.PortForwardProtocolV1Name)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = connection.Close() })
	create := func(kind string) (httpstream.Stream, error) {
		headers := http.Header{}
		headers.Set(corev1.StreamType, kind)
		headers.Set(corev1.PortHeader, "80")
		headers.Set(corev1.PortForwardRequestIDHeader, "0")
		return connection.CreateStream(headers)
	}
	if _, err := create(corev1.StreamTypeError); err != nil {
		return nil, err
	}
	return create(corev1.StreamTypeData)
}

func portDialer(c *cluster, webSocket bool) (httpstream.Dialer, error) {
	target := c.podURL("portforward")
	if webSocket {
		return portforward.NewSPDYOverWebsocketDialerForStreaming(target, c.config)
	}
	transport, upgrader, err := spdy.RoundTripperFor(c.config)
	if err != nil {
		return nil, err
	}
	return spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, http.MethodPost, target), nil
}
