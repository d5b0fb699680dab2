package replicas

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

const endpointSlice = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"

// lists waits until both the Endpoints and the EndpointSlice have exactly these addresses.
func (p *process) lists(t *testing.T, addresses ...string) {
	t.Helper()
	var inSubset, inSlice []string
	for _, address := range addresses {
		inSubset = append(inSubset, "map[ip:"+address+"]")
		inSlice = append(inSlice, "map[addresses:["+address+"] conditions:map[ready:true]]")
	}
	eventually(t, fmt.Sprint("the Service kubernetes lists ", addresses), func() bool {
		_, endpoints := p.call("GET", namespace+"/endpoints/kubernetes", nil)
		_, slice := p.call("GET", endpointSlice, nil)
		return at(endpoints, "subsets.addresses") == fmt.Sprint(inSubset) && at(slice, "endpoints") == fmt.Sprint(inSlice)
	})
}

func TestTheServiceKubernetesListsTheLiveServers(t *testing.T) {
	t.Parallel()
	members := startEtcd(t, 1, "http")
	delayed := startReplicas(t, 1, members, "--advertise-address=192.0.2.1", "--shutdown-delay-duration=1h")[0]
	staying := startReplicas(t, 1, members, "--advertise-address=192.0.2.2")[0]
	other := startReplicas(t, 1, members, "--advertise-address=192.0.2.3")[0]
	staying.lists(t, "192.0.2.1", "192.0.2.2", "192.0.2.3")

	// It is removed during its delay, in which it still serves.
	must(t, delayed.running.Process.Signal(syscall.SIGTERM))
	delayed.lists(t, "192.0.2.2", "192.0.2.3")

	other.kill()
	staying.lists(t, "192.0.2.2")
	other.start(t)
	staying.lists(t, "192.0.2.2", "192.0.2.3")

	// Without a delay, it is removed before it exits.
	must(t, other.running.Process.Signal(syscall.SIGTERM))
	must(t, other.running.Wait())
	if listed := at(staying.expect(t, 200, "GET", endpointSlice, nil), "endpoints"); strings.Contains(listed, "192.0.2.3") {
		t.Fatal(listed)
	}
}

// The test plays a leader of version 0.1.4, which keeps only itself in the endpoints.
func TestALeaderOfAnEarlierVersionKeepsTheEndpoints(t *testing.T) {
	t.Parallel()
	replica := startReplicas(t, 1, startEtcd(t, 1, "http"), "--advertise-address=192.0.2.1")[0]
	lease := "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/apiserver-controllers"
	replica.lists(t, "192.0.2.1")
	replica.expect(t, 200, "PATCH", lease, object{"spec": object{"holderIdentity": "earlier", "leaseDurationSeconds": 3600}})
	own := object{"endpoints": []object{{"addresses": []string{"192.0.2.9"}}}}
	replica.expect(t, 200, "PATCH", endpointSlice, own)

	// A server makes a whole pass before it exits.
	must(t, replica.running.Process.Signal(syscall.SIGTERM))
	must(t, replica.running.Wait())
	replica.start(t)
	replica.until(t, "/readyz", 200)
	if listed := at(replica.expect(t, 200, "GET", endpointSlice, nil), "endpoints.addresses"); listed != "[192.0.2.9]" {
		t.Fatal(listed)
	}

	replica.expect(t, 200, "PATCH", lease, object{"spec": object{"holderIdentity": ""}})
	replica.lists(t, "192.0.2.1")
}

func TestRequestsDuringARestartOfEtcdAreToldToRetry(t *testing.T) {
	t.Parallel()
	members := startEtcd(t, 1, "http")
	replica := startReplicas(t, 1, members)[0]
	replica.expect(t, 201, "POST", configMaps, named("kept", nil))
	members[0].stop(t)
	replica.until(t, configMaps+"/kept", 503)

	for _, request := range []struct {
		method, path string
		body         object
	}{
		{"GET", configMaps, nil},
		{"POST", configMaps, named("new", nil)},
		{"POST", "/api/v1/namespaces", named("new", nil)},
		{"PATCH", configMaps + "/kept", object{"data": object{"a": "b"}}},
		{"DELETE", configMaps + "/kept", nil},
	} {
		response, err := replica.send(t.Context(), adminToken, request.method, request.path, request.body)
		must(t, err)
		response.Body.Close()
		if response.StatusCode != 503 || response.Header.Get("Retry-After") != "3" {
			t.Errorf("%s %s: %s, %v", request.method, request.path, response.Status, response.Header)
		}
	}

	members[0].start(t)
	replica.until(t, configMaps+"/kept", 200)
	replica.expect(t, 404, "GET", configMaps+"/new", nil)
}

// An etcd that gets SIGTERM keeps its watches for a while, but takes no new call.
//
// A write can also be in flight when etcd closes the connection. Its outcome is then unknown, and it
// rightly gets no Retry-After. That round says nothing about a refused write, so it is repeated.
func TestAWriteThatAStoppingEtcdHasRefusedIsToldToRetry(t *testing.T) {
	t.Parallel()
	var status object
	for round := 0; round < 6; round++ {
		status = firstFailureWhileEtcdStops(t)
		if at(status, "details.retryAfterSeconds") == "3" {
			return
		}
		if !strings.HasSuffix(at(status, "message"), "the change may or may not have been made") {
			break
		}
		t.Log("a write was in flight: ", status)
	}
	t.Fatal(status)
}

// firstFailureWhileEtcdStops sends SIGTERM to a new etcd, and writes until a write fails.
func firstFailureWhileEtcdStops(t *testing.T) object {
	members := startEtcd(t, 1, "http")
	replica := startReplicas(t, 1, members)[0]
	replica.expect(t, 201, "POST", configMaps, named("kept", nil))
	must(t, members[0].running.Process.Signal(syscall.SIGTERM))

	for end := time.Now().Add(patience); time.Now().Before(end); {
		code, status := replica.call("PATCH", configMaps+"/kept", object{"data": object{"a": time.Now().String()}})
		if code != 200 {
			return status
		}
	}
	t.Fatal("etcd has not stopped")
	return nil
}
