// Package replicas runs several servers on one etcd, which must be on the PATH.
//
// $APISERVER_BINARY names the program. All processes and relays are the test's own, on loopback.
package replicas

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	patience   = 120 * time.Second
	adminToken = "admin"
)

type object = map[string]any

// process can be killed and started again.
type process struct {
	node
	arguments []string
	log       string
	running   *exec.Cmd
	// address is where clients reach it.
	address string
}

func newProcess(t *testing.T) *process {
	p := &process{log: filepath.Join(t.TempDir(), "log"), address: freeAddress()}
	t.Cleanup(func() {
		p.isolated.Store(false)
		p.kill()
		log, _ := os.ReadFile(p.log)
		if bytes.Contains(log, []byte("panicked")) {
			t.Error("a process has panicked")
		}
		if t.Failed() {
			t.Logf("%s at %s:\n%s", p.arguments[0], p.address, log[max(0, len(log)-1500):])
		}
	})
	return p
}

func (p *process) start(t *testing.T) {
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(t, err)
	defer log.Close()
	p.running = exec.Command(p.arguments[0], p.arguments[1:]...)
	p.running.Stdout, p.running.Stderr = log, log
	must(t, p.running.Start())
}

func (p *process) kill() {
	if p.running != nil {
		p.running.Process.Kill()
		p.running.Wait()
		p.running = nil
	}
}

// stop ends a single member of etcd by SIGTERM. Before 3.4.21 and 3.5.5, a kill could make it lose
// a write that it has acknowledged.
func (p *process) stop(t *testing.T) {
	running := p.running
	must(t, running.Process.Signal(syscall.SIGTERM))
	limit := time.AfterFunc(patience, func() { running.Process.Kill() })
	// etcd ends by raising the signal again, which Wait reports as an error.
	running.Wait()
	p.running = nil
	if !limit.Stop() {
		t.Fatal("etcd has not ended after SIGTERM")
	}
}

func (p *process) directory() string { return filepath.Join(filepath.Dir(p.log), "data") }

// startEtcd starts members that reach each other through relays.
func startEtcd(t *testing.T, count int, scheme string, flags ...string) []*process {
	var members []*process
	var nodes []*node
	var initial, peers []string
	for index := range count {
		member := newProcess(t)
		members, nodes, peers = append(members, member), append(nodes, &member.node), append(peers, freeAddress())
		listener := listen(t)
		member.peerURL = "http://" + listener.Addr().String()
		initial = append(initial, fmt.Sprintf("m%d=%s", index, member.peerURL))
		defer func() {
			relay(t, listener, peers[index], &member.node, nodes)
			url := scheme + "://" + member.address
			member.arguments = append([]string{
				"etcd", fmt.Sprint("--name=m", index), "--data-dir=" + member.directory(),
				"--listen-client-urls=" + url, "--advertise-client-urls=" + url,
				"--listen-peer-urls=http://" + peers[index], "--initial-advertise-peer-urls=" + member.peerURL,
				"--initial-cluster=" + strings.Join(initial, ","),
			}, flags...)
			member.start(t)
		}()
	}
	return members
}

func newServer(t *testing.T, flags ...string) *process {
	server, tokens := newProcess(t), filepath.Join(t.TempDir(), "tokens.csv")
	must(t, os.WriteFile(tokens, []byte(adminToken+",admin,1,system:masters\n"), 0o600))
	_, port, _ := strings.Cut(server.address, ":")
	server.arguments = append([]string{
		os.Getenv("APISERVER_BINARY"), "--secure-port=" + port, "--data-dir=" + server.directory(), "--token-auth-file=" + tokens,
	}, flags...)
	return server
}

// newReplica has a data directory and relays to etcd of its own.
func newReplica(t *testing.T, members []*process, flags ...string) *process {
	replica := newServer(t, append([]string{"--storage-backend=etcd"}, flags...)...)
	for _, member := range members {
		listener := listen(t)
		relay(t, listener, member.address, &replica.node, nil)
		replica.arguments = append(replica.arguments, "--etcd-servers="+listener.Addr().String())
	}
	return replica
}

// startReplicas starts them all at once.
func startReplicas(t *testing.T, count int, members []*process, flags ...string) []*process {
	var replicas []*process
	for range count {
		replica := newReplica(t, members, flags...)
		replica.start(t)
		replicas = append(replicas, replica)
	}
	for _, replica := range replicas {
		replica.until(t, "/readyz", 200)
	}
	return replicas
}

// The servers' certificates are made by the test's own processes.
var client = &http.Client{Transport: &http.Transport{
	TLSClientConfig:     &tls.Config{InsecureSkipVerify: true},
	MaxIdleConnsPerHost: 64,
}}

func (p *process) send(ctx context.Context, token, method, path string, body object) (*http.Response, error) {
	var text io.Reader
	if body != nil {
		encoded, _ := json.Marshal(body)
		text = bytes.NewReader(encoded)
	}
	request, err := http.NewRequestWithContext(ctx, method, "https://"+p.address+path, text)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return client.Do(request)
}

// callAs returns the code 0 and a message if there is no response.
func (p *process) callAs(token, method, path string, body object) (int, object) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var text []byte
	response, err := p.send(ctx, token, method, path, body)
	if err == nil {
		defer response.Body.Close()
		text, err = io.ReadAll(response.Body)
	}
	if err != nil {
		return 0, object{"message": err.Error()}
	}
	var result object
	json.Unmarshal(text, &result)
	return response.StatusCode, result
}

func (p *process) call(method, path string, body object) (int, object) {
	return p.callAs(adminToken, method, path, body)
}

func (p *process) expect(t *testing.T, code int, method, path string, body object) object {
	t.Helper()
	got, result := p.call(method, path, body)
	if got != code {
		t.Fatalf("%s %s: %d %v", method, path, got, result)
	}
	return result
}

func (p *process) until(t *testing.T, path string, code int) {
	t.Helper()
	eventually(t, fmt.Sprint(p.address, path, " gives ", code), func() bool {
		got, _ := p.call("GET", path, nil)
		return got == code
	})
}

func named(name string, members object) object {
	result := object{"metadata": object{"name": name}}
	for key, value := range members {
		result[key] = value
	}
	return result
}

// at follows a path of members, and of first items in lists. What is absent is empty.
func at(value any, path string) string {
	for member := range strings.SplitSeq(path, ".") {
		if items, isList := value.([]any); isList && len(items) > 0 {
			value = items[0]
		}
		members, _ := value.(object)
		if value = members[member]; value == nil {
			return ""
		}
	}
	return fmt.Sprint(value)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not after %v: %s", patience, what)
		}
	}
}
