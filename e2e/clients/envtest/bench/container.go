package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"time"

	"k8s.io/cri-streaming/pkg/streaming/portforward"
	"k8s.io/cri-streaming/pkg/streaming/remotecommand"
)

// startStreamingKubelet serves exec and port-forward on loopback with the code of container runtimes.
// Behind each stream is a container.
func startStreamingKubelet() *httptest.Server {
	routes := http.NewServeMux()
	routes.HandleFunc("/exec/", func(w http.ResponseWriter, r *http.Request) {
		options, err := remotecommand.NewOptions(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		remotecommand.ServeExec(w, r, container{}, "", "", "", nil, options, time.Hour, time.Minute,
			remotecommand.SupportedStreamingProtocols)
	})
	routes.HandleFunc("/portForward/", func(w http.ResponseWriter, r *http.Request) {
		portforward.ServePortForward(w, r, container{}, "", "", &portforward.V4Options{}, time.Hour, time.Minute,
			portforward.SupportedProtocols)
	})
	return httptest.NewTLSServer(routes)
}

// A container carries out the orders that arrive on its stream.
type container struct{}

// An order moves a part of the pattern. The container confirms an upload with one byte.
type order struct {
	Upload       bool
	Offset, Size int64
}

func (container) ExecInContainer(_ context.Context, _, _, _ string, _ []string, in io.Reader, out, _ io.WriteCloser,
	_ bool, _ <-chan remotecommand.TerminalSize, _ time.Duration) error {
	return obey(in, out)
}

func (container) PortForward(_ context.Context, _, _ string, _ int32, stream io.ReadWriteCloser) error {
	return obey(stream, stream)
}

func obey(in io.Reader, out io.Writer) error {
	for {
		var o order
		// The client's end is the usual one, and a lost stream shows there.
		if binary.Read(in, binary.BigEndian, &o) != nil {
			return nil
		}
		if !o.Upload {
			if o.send(out) != nil {
				return nil
			}
			continue
		}
		intact := o.check(in) == nil
		if err := binary.Write(out, binary.BigEndian, intact); err != nil {
			return err
		}
	}
}

// run is the client's part.
func (o order) run(stream io.ReadWriter) error {
	if err := binary.Write(stream, binary.BigEndian, o); err != nil {
		return err
	}
	if !o.Upload {
		return o.check(stream)
	}
	if err := o.send(stream); err != nil {
		return err
	}
	var intact bool
	if err := binary.Read(stream, binary.BigEndian, &intact); err != nil || intact {
		return err
	}
	return errors.New("the container got other bytes than were sent")
}

const (
	// chunk is what io.Copy moves at once, in runtimes as in kubectl.
	chunk = 32 << 10
	// period is a prime, so that a lost or repeated chunk shows.
	period = 1_000_003
)

var pattern = func() []byte {
	random := make([]byte, period)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // It never fails.
	return append(random, random[:chunk]...)
}()

func (o order) eachChunk(use func(expected []byte) error) error {
	for at, end := o.Offset, o.Offset+o.Size; at < end; at += chunk {
		if err := use(pattern[at%period:][:min(chunk, end-at)]); err != nil {
			return fmt.Errorf("at byte %d: %w", at, err)
		}
	}
	return nil
}

func (o order) send(out io.Writer) error {
	return o.eachChunk(func(part []byte) error {
		_, err := out.Write(part)
		return err
	})
}

func (o order) check(in io.Reader) error {
	buffer := make([]byte, chunk)
	return o.eachChunk(func(expected []byte) error {
		got := buffer[:len(expected)]
		if _, err := io.ReadFull(in, got); err != nil || bytes.Equal(got, expected) {
			return err
		}
		return errors.New("other bytes arrived than were sent")
	})
}
