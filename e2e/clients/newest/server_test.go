// Tests the newest release with Kubernetes' Go libraries of that release.
package newest

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	apiregistration "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
)

const release = "1.38"

func init() {
	utilruntime.Must(apiextensions.AddToScheme(scheme.Scheme))
	utilruntime.Must(apiregistration.AddToScheme(scheme.Scheme))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func program(t *testing.T, arguments ...string) *exec.Cmd {
	path := os.Getenv("APISERVER_BINARY")
	if path == "" {
		t.Fatal("APISERVER_BINARY does not name a program: use e2e/clients/run")
	}
	command := exec.CommandContext(t.Context(), path, arguments...)
	command.Stderr = t.Output()
	return command
}

// start runs a server until the end of the test, and returns its admin's client.
func start(t *testing.T, data string, flags ...string) *rest.RESTClient {
	server := program(t, append(flags, "--emulated-version="+release, "--secure-port=0", "--data-dir="+data)...)
	out, err := server.StdoutPipe()
	must(t, err)
	must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	ready, err := bufio.NewReader(out).ReadString('\n')
	must(t, err)
	pki := func(name string) string { return filepath.Join(data, "pki", name) }
	client, err := rest.UnversionedRESTClientFor(&rest.Config{
		Host:            regexp.MustCompile(`https://127\.0\.0\.1:\d+`).FindString(ready),
		TLSClientConfig: rest.TLSClientConfig{CAFile: pki("ca.crt"), CertFile: pki("client-admin.crt"), KeyFile: pki("client-admin.key")},
		ContentConfig:   rest.ContentConfig{NegotiatedSerializer: scheme.Codecs.WithoutConversion()},
		QPS:             -1,
		WarningHandler:  rest.NoWarnings{},
	})
	must(t, err)
	return client
}
