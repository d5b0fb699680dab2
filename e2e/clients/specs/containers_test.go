package specs

// The tests named TestContainers… follow the conformance specs in which the API server talks to a
// container. They need the real cluster of $SPECS_KUBECONFIG, and in $SPECS_IMAGE an image there with
// busybox and the program in ./backend.

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/remotecommand"
	"k8s.io/client-go/util/cert"
)

// startPatience is how long a container may take to start on a busy machine.
const startPatience = 3 * time.Minute

// inRealCluster gives a test a namespace, or skips it.
func inRealCluster(t *testing.T) scenario {
	t.Helper()
	if os.Getenv("SPECS_KUBECONFIG") == "" || os.Getenv("SPECS_IMAGE") == "" {
		t.Skip("there is no real cluster: use e2e/clients/run PROGRAM containers")
	}
	return scenario{t, shared, shared.namespace(t)}
}

// step is a subtest in the same namespace.
func (s scenario) step(name string, steps func(s scenario)) {
	s.Run(name, func(t *testing.T) { steps(scenario{t, s.cluster, s.namespace}) })
}

// startPod waits until a pod with the container "main" is ready. container and spec have members of YAML flow mappings.
func (s scenario) startPod(name, container, spec string) {
	s.Helper()
	s.create("Pod", name, fmt.Sprintf(
		"restartPolicy: Never, terminationGracePeriodSeconds: 1, containers: [{name: main, image: %q, %s}], %s",
		os.Getenv("SPECS_IMAGE"), container, spec))
	within(s.T, startPatience, "the pod "+name+" is ready", func() bool {
		pod := s.pod(name)
		if pod.Status.Phase == corev1.PodFailed {
			s.Fatalf("the pod %s has failed: %s", name, s.logs(name, corev1.PodLogOptions{}))
		}
		time.Sleep(100 * time.Millisecond)
		return slices.ContainsFunc(pod.Status.Conditions, func(condition corev1.PodCondition) bool {
			return condition.Type == corev1.PodReady && condition.Status == corev1.ConditionTrue
		})
	})
}

func (s scenario) pod(name string) *corev1.Pod {
	s.Helper()
	pod, err := s.cluster.typed.CoreV1().Pods(s.namespace).Get(s.Context(), name, metav1.GetOptions{})
	must(s.T, err)
	return pod
}

func (s scenario) logs(pod string, options corev1.PodLogOptions) string {
	s.Helper()
	text, err := s.cluster.typed.CoreV1().Pods(s.namespace).GetLogs(pod, &options).DoRaw(s.Context())
	must(s.T, err)
	return string(text)
}

// url is that of a path in the namespace.
func (s scenario) url(path string) *url.URL {
	s.Helper()
	parsed, err := url.Parse(s.cluster.config.Host + s.path(path))
	must(s.T, err)
	return parsed
}

func (s scenario) path(rest string) string { return "/api/v1/namespaces/" + s.namespace + "/" + rest }

// stream runs exec or attach over v5.channel.k8s.io, without a fallback. It returns stdout and stderr.
func (s scenario) stream(path, input string) (string, string, error) {
	s.Helper()
	executor, err := remotecommand.NewWebSocketExecutorForProtocols(s.cluster.config, http.MethodGet,
		s.url(path+"&container=main&stdin=1&stdout=1&stderr=1").String(), "v5.channel.k8s.io")
	must(s.T, err)
	ctx, cancel := context.WithTimeout(s.Context(), patience)
	defer cancel()
	var stdout, stderr strings.Builder
	err = executor.StreamWithContext(ctx, remotecommand.StreamOptions{Stdin: strings.NewReader(input), Stdout: &stdout, Stderr: &stderr})
	if ctx.Err() != nil {
		s.Fatalf("%s has not ended", path)
	}
	return stdout.String(), stderr.String(), err
}

func execPath(pod string, command ...string) string {
	return "pods/" + pod + "/exec?" + url.Values{"command": command}.Encode()
}

// output is that of a command which must succeed.
func (s scenario) output(pod string, command ...string) string {
	s.Helper()
	stdout, stderr, err := s.stream(execPath(pod, command...), "")
	if err != nil {
		s.Fatalf("%q: %v: %s", command, err, stderr)
	}
	return stdout
}

// backend is the pod and the Service of that name. No port of the Service has its target's number.
type backend struct {
	scenario
	ca []byte
}

// startBackend runs `backend ROLE`, and waits until its Service leads there.
func (s scenario) startBackend(role string) backend {
	s.Helper()
	chain, key, err := cert.GenerateSelfSignedCertKey("backend."+s.namespace+".svc", nil, []string{"localhost"})
	must(s.T, err)
	_, err = s.cluster.typed.CoreV1().Secrets(s.namespace).Create(s.Context(), &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: "tls"},
		Data:       map[string][]byte{corev1.TLSCertKey: chain, corev1.TLSPrivateKeyKey: key},
	}, metav1.CreateOptions{})
	must(s.T, err)
	s.create("Service", "backend", `selector: {app: web}, ports: [
		{name: by-name, port: 80, targetPort: first}, {name: by-number, port: 81, targetPort: 8081}, {name: tls, port: 7443, targetPort: 8443}]`)
	s.startPod("backend", `command: [backend, `+role+`], ports: [{name: first, containerPort: 8080}],
		readinessProbe: {tcpSocket: {port: 8443}, periodSeconds: 1}, volumeMounts: [{name: tls, mountPath: /tls}]`,
		"volumes: [{name: tls, secret: {secretName: tls}}]")
	// kube-apiserver calls the cluster IP, and repeats some failed calls only after a minute.
	clusterIP := s.rows("Service", "{.spec.clusterIP}")[0]
	s.output("backend", "sh", "-c", "until nc -w 1 "+clusterIP+" 7443 </dev/null; do sleep 0.2; done")
	return backend{s, chain}
}

// reference has the members `caBundle` and `service` of a YAML flow mapping. more goes into the latter.
func (b backend) reference(more string) string {
	return fmt.Sprintf("caBundle: %q, service: {namespace: %s, name: backend, port: 7443, %s}",
		base64.StdEncoding.EncodeToString(b.ca), b.namespace, more)
}

// createOutside makes an object with a random name that does not go with the namespace. members is as for reference.
func (s scenario) createOutside(resource, kind, namespace, members string) string {
	s.Helper()
	name := "spec-" + rand.String(6)
	client := s.cluster.at(resource, namespace)
	create(s.T, client, "{apiVersion: %s, kind: %s, metadata: {name: %s, labels: {spec: %s}}, %s}",
		resource[:strings.LastIndex(resource, "/")], kind, name, s.namespace, members)
	deleteAfter(s.T, withoutSubresources{client}, name)
	return name
}

// withoutSubresources makes a dynamic client a deleter.
type withoutSubresources struct{ client dynamic.ResourceInterface }

func (w withoutSubresources) Delete(ctx context.Context, name string, options metav1.DeleteOptions) error {
	return w.client.Delete(ctx, name, options)
}
