package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/client-go/util/keyutil"
)

// namespace holds the objects of all jobs.
const namespace = "default"

// A cluster is one side's programs on loopback. envtest does not start them, because its polling takes
// longer than this server's start.
type cluster struct {
	*kubernetes.Clientset
	config                   *rest.Config
	dir                      string
	flags                    []string // For the API server, besides the usual ones.
	pid                      int      // That of the API server.
	port, etcdPort, peerPort string
	cancel                   context.CancelCauseFunc
	running                  sync.WaitGroup
}

// withCluster calls use once the API server is ready, and then kills the programs. With nodes, workloads
// roll out; without, there is only the API server. The context ends early if a program does.
func withCluster(ctx context.Context, s side, dir string, nodes int, use func(context.Context, *cluster) error, flags ...string) error {
	c := &cluster{dir: dir, flags: flags}
	ctx, c.cancel = context.WithCancelCause(ctx)
	defer c.running.Wait()
	defer c.cancel(nil)
	if err := c.prepare(); err != nil {
		return err
	}
	start := c.startOurs
	if s == upstream {
		start = c.startUpstream
	}
	if err := start(ctx, nodes); err != nil {
		return err
	}
	return errors.Join(use(ctx, c), context.Cause(ctx))
}

func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

// prepare chooses the ports, and makes the credentials and the client.
func (c *cluster) prepare() error {
	for _, port := range []*string{&c.port, &c.etcdPort, &c.peerPort} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer listener.Close()
		*port = strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	}
	url, token := "https://127.0.0.1:"+c.port, rand.Text()
	kubeconfig := clientcmdapi.Config{
		Clusters:       map[string]*clientcmdapi.Cluster{"bench": {Server: url, InsecureSkipTLSVerify: true}},
		AuthInfos:      map[string]*clientcmdapi.AuthInfo{"bench": {Token: token}},
		Contexts:       map[string]*clientcmdapi.Context{"bench": {Cluster: "bench", AuthInfo: "bench"}},
		CurrentContext: "bench",
	}
	c.config = &rest.Config{
		Host: url, BearerToken: token, QPS: -1,
		TLSClientConfig: rest.TLSClientConfig{Insecure: true},
		ContentConfig:   rest.ContentConfig{ContentType: runtime.ContentTypeProtobuf},
	}
	var err error
	c.Clientset, err = kubernetes.NewForConfig(c.config)
	return errors.Join(err,
		clientcmd.WriteToFile(kubeconfig, c.path("kubeconfig")),
		os.WriteFile(c.path("tokens"), []byte(token+",admin,admin,system:masters\n"), 0o600))
}

func (c *cluster) startOurs(ctx context.Context, nodes int) error {
	flags := []string{"--data-dir=" + c.path("data"), "--storage-backend=" + cmp.Or(*storage, "memory")}
	if nodes > 0 {
		flags = append(flags, fmt.Sprint("--simulate-nodes=", nodes))
	}
	return c.startAPIServer(ctx, *program, flags...)
}

// startUpstream spares the programs what a test does not need: fsync, leader election and heartbeats.
// Their rate limits are the default ones.
func (c *cluster) startUpstream(ctx context.Context, nodes int) error {
	key := c.path("service-accounts.key")
	if _, _, err := keyutil.LoadOrGenerateKeyFile(key); err != nil {
		return err
	}
	etcd := "127.0.0.1:" + c.etcdPort
	c.spawn(ctx, filepath.Join(*realDir, "etcd"), "--data-dir="+c.path("etcd"), "--unsafe-no-fsync",
		"--listen-client-urls=http://"+etcd, "--advertise-client-urls=http://"+etcd,
		"--listen-peer-urls=http://127.0.0.1:"+c.peerPort)
	// kube-apiserver would back off for a second if it came first.
	if err := eventually(ctx, func() error { return dial(etcd) }); err != nil {
		return err
	}
	err := c.startAPIServer(ctx, filepath.Join(*realDir, "kube-apiserver"), "--etcd-servers=http://"+etcd,
		"--cert-dir="+c.path("pki"), "--authorization-mode=RBAC", "--service-cluster-ip-range=10.0.0.0/24",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+key, "--service-account-signing-key-file="+key)
	if err != nil || nodes == 0 {
		return err
	}
	flags := []string{"--kubeconfig=" + c.path("kubeconfig"), "--leader-elect=false", "--secure-port=0"}
	c.spawn(ctx, filepath.Join(*realDir, "kube-scheduler"), flags...)
	c.spawn(ctx, filepath.Join(*realDir, "kube-controller-manager"),
		append(flags, "--node-monitor-grace-period=1h", "--flex-volume-plugin-dir="+c.path("plugins"))...)
	return c.startKubelet(ctx, nodes)
}

func (c *cluster) startAPIServer(ctx context.Context, program string, flags ...string) error {
	flags = append(flags, c.flags...)
	c.pid = c.spawn(ctx, program, append(flags, "--bind-address=127.0.0.1", "--secure-port="+c.port, "--token-auth-file="+c.path("tokens"))...)
	return eventually(ctx, func() error {
		return errors.Join(
			c.RESTClient().Get().AbsPath("/readyz").MaxRetries(0).Do(ctx).Error(),
			c.RESTClient().Get().AbsPath("/api/v1/namespaces", namespace).MaxRetries(0).Do(ctx).Error())
	})
}

// spawn runs a program until the context ends, and returns its process ID. A failure ends the context.
func (c *cluster) spawn(ctx context.Context, program string, flags ...string) int {
	logs, err := os.Create(c.path(filepath.Base(program) + ".log"))
	if err != nil {
		c.cancel(err)
		return 0
	}
	defer logs.Close()
	command := exec.CommandContext(ctx, program, flags...)
	command.Stdout, command.Stderr = logs, logs
	if err := command.Start(); err != nil {
		c.cancel(err)
		return 0
	}
	c.running.Go(func() { c.cancel(fmt.Errorf("%s ended: %v", program, command.Wait())) })
	return command.Process.Pid
}

func dial(address string) error {
	connection, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	return connection.Close()
}
