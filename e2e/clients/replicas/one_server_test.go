package replicas

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

const (
	namespace  = "/api/v1/namespaces/default"
	configMaps = namespace + "/configmaps"
	services   = namespace + "/services"
	crds       = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	lease      = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/apiserver-controllers"
)

func nodePortService(name string) object {
	return named(name, object{"spec": object{"type": "NodePort", "ports": []any{object{"port": 80}}}})
}

func adminBinding(account string) object {
	return named(account, object{
		"roleRef":  object{"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
		"subjects": []any{object{"kind": "ServiceAccount", "namespace": "default", "name": account}},
	})
}

func crdOfAs() object {
	version := object{"name": "v1", "served": true, "storage": true, "schema": object{"openAPIV3Schema": object{"type": "object"}}}
	return named("as.example.com", object{
		"spec": object{"group": "example.com", "scope": "Cluster", "names": object{"plural": "as", "kind": "A"}, "versions": []any{version}},
	})
}

// together creates objects on all replicas at once, and counts those that are stored.
func together(replicas []*process, count int, path string, body func(name string) object) int {
	var created atomic.Int32
	var all sync.WaitGroup
	for number := range count {
		all.Go(func() {
			if code, _ := replicas[number%len(replicas)].call("POST", path, body(fmt.Sprint("o", number))); code == 201 {
				created.Add(1)
			}
		})
	}
	all.Wait()
	return int(created.Load())
}

func TestReplicasActAsOneServer(t *testing.T) {
	members := startEtcd(t, 1, "http")
	replicas := startReplicas(t, 3, members, "--service-node-port-range=30000-30011", "--service-cluster-ip-range=10.0.0.0/27")
	a, b, c := replicas[0], replicas[1], replicas[2]

	t.Run("a token and a role of one hold at another", func(t *testing.T) {
		a.expect(t, 201, "POST", namespace+"/serviceaccounts", named("bot", nil))
		token := at(a.expect(t, 201, "POST", namespace+"/serviceaccounts/bot/token", object{"spec": object{}}), "status.token")
		if code, _ := b.callAs(token, "GET", configMaps, nil); code != 403 {
			t.Fatal("before the binding:", code)
		}
		c.expect(t, 201, "POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", adminBinding("bot"))
		eventually(t, "the binding holds", func() bool {
			code, _ := b.callAs(token, "GET", configMaps, nil)
			return code == 200
		})
	})

	t.Run("a CRD, a priority level and a webhook reach all", func(t *testing.T) {
		a.expect(t, 201, "POST", crds, crdOfAs())
		b.expect(t, 201, "POST", "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations", named("shared", object{
			"spec": object{"type": "Limited", "limited": object{"limitResponse": object{"type": "Reject"}}},
		}))
		c.expect(t, 201, "POST", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", named("down", object{"webhooks": []any{object{
			"name": "down.example.com", "sideEffects": "None", "admissionReviewVersions": []any{"v1"},
			"clientConfig": object{"service": object{"namespace": "default", "name": "missing"}},
			"rules":        []any{object{"apiGroups": []any{"example.com"}, "apiVersions": []any{"v1"}, "operations": []any{"CREATE"}, "resources": []any{"as"}}},
		}}}))
		for _, replica := range replicas {
			eventually(t, "the webhook is called", func() bool {
				_, status := replica.call("POST", "/apis/example.com/v1/as?dryRun=All", named("a", object{"apiVersion": "example.com/v1", "kind": "A"}))
				return strings.Contains(at(status, "message"), "down.example.com")
			})
			eventually(t, "the level is in use", func() bool {
				response, err := replica.send(t.Context(), adminToken, "GET", "/debug/api_priority_and_fairness/dump_priority_levels", nil)
				must(t, err)
				defer response.Body.Close()
				var dump bytes.Buffer
				dump.ReadFrom(response.Body)
				return strings.Contains(dump.String(), "\nshared,")
			})
		}
	})

	t.Run("each node port is given exactly once", func(t *testing.T) {
		created := together(replicas, 24, services, nodePortService)
		ports := map[string]bool{}
		for _, service := range a.expect(t, 200, "GET", services+"?fieldSelector=spec.type=NodePort", nil)["items"].([]any) {
			ports[at(service, "spec.ports.nodePort")] = true
		}
		claims := a.expect(t, 200, "GET", "/apis/networking.k8s.io/v1/ipaddresses", nil)["items"].([]any)
		if created != 12 || len(ports) != 12 || len(claims) != 13 {
			t.Fatalf("%d Services, %d ports, %d IPAddresses", created, len(ports), len(claims))
		}
	})

	t.Run("a quota is not exceeded", func(t *testing.T) {
		used := func(count string) func() bool {
			return func() bool {
				return at(c.expect(t, 200, "GET", namespace+"/resourcequotas/few", nil), "status.used.secrets") == count
			}
		}
		a.expect(t, 201, "POST", namespace+"/resourcequotas", named("few", object{"spec": object{"hard": object{"secrets": "10"}}}))
		eventually(t, "the first count", used("0"))
		if created := together(replicas, 45, namespace+"/secrets", func(name string) object { return named(name, nil) }); created != 10 {
			t.Fatal("Secrets:", created)
		}
		b.expect(t, 200, "DELETE", namespace+"/secrets", nil)
		eventually(t, "the count after the deletion", used("0"))
	})

	t.Run("an outage of etcd is said and heals", func(t *testing.T) {
		members[0].stop(t)
		a.until(t, "/readyz", 500)
		if status := a.expect(t, 503, "POST", configMaps, named("a", nil)); !strings.Contains(at(status, "message"), "etcd at") {
			t.Fatal(status)
		}
		a.expect(t, 503, "GET", configMaps, nil)
		a.expect(t, 200, "GET", configMaps+"?resourceVersion=0", nil)
		members[0].start(t)
		for _, replica := range replicas {
			replica.until(t, "/readyz", 200)
		}
		a.expect(t, 201, "POST", configMaps, named("a", nil))
		b.expect(t, 200, "GET", configMaps+"/a", nil)
	})

	t.Run("the controllers move to the last replica", func(t *testing.T) {
		a.kill()
		b.kill()
		c.expect(t, 201, "POST", "/api/v1/namespaces", named("late", nil))
		c.until(t, "/api/v1/namespaces/late/serviceaccounts/default", 200)
		if at(c.expect(t, 200, "GET", lease, nil), "spec.holderIdentity") == "" {
			t.Fatal("nobody holds the Lease")
		}
	})
}

func TestAServerMovesFromSledToEtcdWithTLSAndBack(t *testing.T) {
	run := func(input []byte, program string, arguments ...string) []byte {
		command := exec.Command(program, arguments...)
		command.Stdin, command.Stderr = bytes.NewReader(input), os.Stderr
		output, err := command.Output()
		must(t, err)
		return output
	}
	certificate, key := filepath.Join(t.TempDir(), "crt"), filepath.Join(t.TempDir(), "key")
	run(nil, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=etcd",
		"-addext", "subjectAltName=IP:127.0.0.1,DNS:etcd", "-out", certificate, "-keyout", key)
	member := startEtcd(t, 1, "https", "--cert-file="+certificate, "--key-file="+key, "--client-cert-auth", "--trusted-ca-file="+certificate)[0]
	inEtcd := []string{"--etcd-servers=https://" + member.address, "--etcd-cafile=" + certificate, "--etcd-certfile=" + certificate, "--etcd-keyfile=" + key}
	storage := func(input []byte, command string, flags ...string) []byte {
		return run(input, os.Getenv("APISERVER_BINARY"), append([]string{"storage", command}, flags...)...)
	}

	server := newServer(t)
	server.start(t)
	server.until(t, "/readyz", 200)
	made := server.expect(t, 201, "POST", configMaps, named("kept", object{"data": object{"a": "é"}}))
	token := at(server.expect(t, 201, "POST", namespace+"/serviceaccounts/default/token", object{"spec": object{}}), "status.token")
	check := func(server *process) {
		server.start(t)
		server.until(t, "/readyz", 200)
		kept := server.expect(t, 200, "GET", configMaps+"/kept", nil)
		if at(kept, "metadata.uid") != at(made, "metadata.uid") || at(kept, "data.a") != "é" || revision(kept) <= revision(made) {
			t.Fatal(made, kept)
		}
		if code, _ := server.callAs(token, "GET", "/api", nil); code != 200 {
			t.Fatal("the token:", code)
		}
		server.kill()
	}
	server.kill()

	storage(storage(nil, "export", "--data-dir="+server.directory()), "import", inEtcd...)
	server.arguments = append(append(server.arguments, "--storage-backend=etcd"), inEtcd...)
	check(server)

	// etcd takes a socket's path only relative to its working directory.
	member.stop(t)
	t.Chdir(t.TempDir())
	member.arguments = append(member.arguments, "--listen-client-urls=unixs://etcd:0")
	member.start(t)
	inEtcd[0] = "--etcd-servers=unixs://etcd:0"
	eventually(t, "etcd serves on its socket", func() bool {
		return exec.Command(os.Getenv("APISERVER_BINARY"), append([]string{"storage", "export"}, inEtcd...)...).Run() == nil
	})

	back := newServer(t)
	storage(storage(nil, "export", inEtcd...), "import", "--data-dir="+back.directory())
	check(back)
}
