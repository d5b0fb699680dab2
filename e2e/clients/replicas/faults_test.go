package replicas

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"
)

const secrets = namespace + "/secrets"

// watch returns the events of a watch that is open when it returns.
func (p *process) watch(t *testing.T, query string) *json.Decoder {
	response, err := p.send(t.Context(), adminToken, "GET", configMaps+"?watch=1&"+query, nil)
	must(t, err)
	t.Cleanup(func() { response.Body.Close() })
	return json.NewDecoder(response.Body)
}

// copyData replaces the directory `to` with a copy of `from` while the member is down.
func (p *process) copyData(t *testing.T, from, to string) {
	// A backup must contain the last writes. A restore discards them anyway.
	if from == p.directory() {
		p.stop(t)
	} else {
		p.kill()
	}
	must(t, os.RemoveAll(to))
	must(t, os.CopyFS(to, os.DirFS(from)))
	p.start(t)
}

func TestReplicasFollowARestore(t *testing.T) {
	t.Parallel()
	members := startEtcd(t, 1, "http")
	member, replicas := members[0], startReplicas(t, 2, members)
	a, backup := replicas[0], t.TempDir()
	a.expect(t, 201, "POST", namespace+"/serviceaccounts", named("bot", nil))
	token := at(a.expect(t, 201, "POST", namespace+"/serviceaccounts/bot/token", object{"spec": object{}}), "status.token")
	isAllowed := func(replica *process, expected int) func() bool {
		return func() bool {
			code, _ := replica.callAs(token, "GET", configMaps, nil)
			return code == expected
		}
	}
	member.copyData(t, member.directory(), backup)
	a.until(t, configMaps, 200)
	// A read that waited for etcd can succeed just before the replica takes writes again.
	a.until(t, "/readyz", 200)

	a.expect(t, 201, "POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", adminBinding("bot"))
	a.expect(t, 201, "POST", crds, crdOfAs())
	lost := a.expect(t, 201, "POST", configMaps, named("lost", nil))
	from := fmt.Sprint("timeoutSeconds=100&resourceVersion=", revision(lost))
	var watches []*json.Decoder
	for _, replica := range replicas {
		eventually(t, "the binding holds", isAllowed(replica, 200))
		replica.until(t, "/apis/example.com/v1/as", 200)
		watches = append(watches, replica.watch(t, from))
	}
	member.copyData(t, backup, member.directory())

	for index, replica := range replicas {
		replica.until(t, configMaps+"/lost", 404)
		for _, watch := range []*json.Decoder{watches[index], replica.watch(t, from)} {
			var first event
			if must(t, watch.Decode(&first)); at(first.Object, "code") != "410" {
				t.Fatal(first)
			}
		}
		eventually(t, "the binding is gone", isAllowed(replica, 403))
		replica.until(t, "/apis/example.com/v1/as", 404)
	}
	a.expect(t, 201, "POST", configMaps, named("lost", nil))
	delete(lost["metadata"].(object), "uid")
	a.expect(t, 409, "PUT", configMaps+"/lost", lost)
	a.expect(t, 201, "POST", "/api/v1/namespaces", named("late", nil))
	a.until(t, "/api/v1/namespaces/late/serviceaccounts/default", 200)
}

func TestARestoreStopsTheDeletionsThatItUndoes(t *testing.T) {
	t.Parallel()
	const as, kept = "/apis/example.com/v1/as", "/api/v1/namespaces/kept"
	members := startEtcd(t, 1, "http")
	member, replica, backup := members[0], startReplicas(t, 1, members)[0], t.TempDir()
	replica.expect(t, 201, "POST", crds, crdOfAs())
	replica.expect(t, 201, "POST", "/api/v1/namespaces", named("kept", nil))
	replica.until(t, as, 200)
	for name, finalizers := range map[string][]string{"a": nil, "b": {"example.com/hold"}} {
		metadata := object{"name": name, "finalizers": finalizers}
		replica.expect(t, 201, "POST", as, object{"apiVersion": "example.com/v1", "kind": "A", "metadata": metadata})
		replica.expect(t, 201, "POST", kept+"/configmaps", named(name, nil))
	}
	member.copyData(t, member.directory(), backup)
	replica.until(t, as, 200)
	replica.until(t, "/readyz", 200)

	// The CRD's cleanup waits for a finalizer, and the namespace's for etcd.
	replica.expect(t, 200, "DELETE", crds+"/as.example.com", nil)
	replica.until(t, as+"/a", 404)
	trap := "/configmaps/kept/a"
	replica.trap.Store(&trap)
	go replica.call("DELETE", kept, nil)
	eventually(t, "a deletion is held back", replica.isolated.Load)
	member.copyData(t, backup, member.directory())
	replica.isolated.Store(false)

	replica.until(t, as+"/a", 200)
	// Both controllers retry each second.
	time.Sleep(3 * time.Second)
	for _, path := range []string{as + "/a", as + "/b", kept + "/configmaps/a", kept + "/configmaps/b"} {
		if found := replica.expect(t, 200, "GET", path, nil); at(found, "metadata.deletionTimestamp") != "" {
			t.Fatal(found)
		}
	}
}

func TestAReplicaThatIsDelayedOrDead(t *testing.T) {
	t.Parallel()
	members := startEtcd(t, 1, "http")
	leader := startReplicas(t, 1, members)[0]
	other := startReplicas(t, 1, members)[0]
	quota := namespace + "/resourcequotas/few"
	uses := func(count string) func() bool {
		return func() bool { return at(leader.expect(t, 200, "GET", quota, nil), "status.used.secrets") == count }
	}
	// delayed holds back the write of a Secret while `meanwhile` frees the quota of one for another.
	delayed := func(t *testing.T, meanwhile func()) {
		trap := "/held-back"
		other.trap.Store(&trap)
		var writer sync.WaitGroup
		writer.Go(func() { other.call("POST", secrets, named("held-back", nil)) })
		eventually(t, "the write is held back", other.isolated.Load)
		meanwhile()
		eventually(t, "nothing is charged", uses("0"))
		leader.expect(t, 201, "POST", secrets, named("second", nil))
		other.isolated.Store(false)
		writer.Wait()
		other.until(t, configMaps, 200)
		leader.expect(t, 404, "GET", secrets+"/held-back", nil)
		leader.expect(t, 200, "DELETE", secrets+"/second", nil)
		eventually(t, "the quota is free", uses("0"))
	}

	t.Run("a write from before a quota does not exceed it", func(t *testing.T) {
		delayed(t, func() {
			leader.expect(t, 201, "POST", namespace+"/resourcequotas", named("few", object{"spec": object{"hard": object{"secrets": "1"}}}))
		})
	})

	t.Run("a write whose charge was dropped does not exceed a quota", func(t *testing.T) {
		leader.expect(t, 201, "POST", configMaps, named("a", nil))
		delayed(t, func() { leader.expect(t, 200, "DELETE", configMaps+"/a", nil) })
	})

	t.Run("quota is freed under steady creates", func(t *testing.T) {
		leader.expect(t, 200, "PATCH", quota, object{"spec": object{"hard": object{"secrets": "100k"}}})
		var writers sync.WaitGroup
		stop := make(chan struct{})
		for id, replica := range []*process{leader, other, other} {
			writers.Go(func() {
				for name := fmt.Sprint("s", id); ; {
					select {
					case <-stop:
						return
					default:
						replica.call("POST", secrets, named(name, nil))
						replica.call("DELETE", secrets+"/"+name, nil)
					}
				}
			})
		}
		last, drops := 0, 0
		eventually(t, "three recounts", func() bool {
			var used int
			fmt.Sscan(at(leader.expect(t, 200, "GET", quota, nil), "status.used.secrets"), &used)
			if used < last-3 {
				drops++
			}
			last = used
			return drops == 3
		})
		close(stop)
		writers.Wait()
		leader.expect(t, 200, "DELETE", secrets, nil)
		eventually(t, "the quota is free", uses("0"))
	})

	t.Run("no bookmark is below the start of its watch", func(t *testing.T) {
		other.isolated.Store(true)
		defer other.isolated.Store(false)
		from := revision(leader.expect(t, 201, "POST", configMaps, named("b", nil)))
		var first event
		must(t, other.watch(t, fmt.Sprint("allowWatchBookmarks=true&timeoutSeconds=4&resourceVersion=", from)).Decode(&first))
		if first.Type != "BOOKMARK" || revision(first.Object) != from {
			t.Fatal(from, first)
		}
	})
}

func TestAStartWaitsOutAnOutage(t *testing.T) {
	t.Parallel()
	members := startEtcd(t, 1, "http")
	replica, trap := newReplica(t, members), "/cluster-admin"
	replica.trap.Store(&trap)
	replica.start(t)
	eventually(t, "the default roles are being written", replica.isolated.Load)
	members[0].stop(t)
	replica.isolated.Store(false)
	time.Sleep(6 * time.Second)
	members[0].start(t)
	replica.until(t, "/apis/rbac.authorization.k8s.io/v1/clusterroles/cluster-admin", 200)
}
