package specs

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
)

// send makes one request, and follows no redirect. The path is in the namespace.
func (s scenario) send(config *rest.Config, method, path, body string) (*http.Response, string) {
	s.Helper()
	transport, err := rest.TransportFor(config)
	must(s.T, err)
	request, err := http.NewRequestWithContext(s.Context(), method, s.url(path).String(), strings.NewReader(body))
	must(s.T, err)
	response, err := transport.RoundTrip(request)
	must(s.T, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(s.T, err)
	return response, string(text)
}

func TestContainersProxy(t *testing.T) {
	b := inRealCluster(t).startBackend("serve")
	admin := shared.config
	both := []string{"pods/backend/proxy", "services/backend:by-name/proxy"}
	eventually(t, "the Service is proxied", func() bool {
		response, _ := b.send(admin, http.MethodGet, both[1]+"/", "")
		return response.StatusCode == http.StatusOK
	})

	b.step("each scheme and port is reached, many times at once", func(s scenario) {
		targets := map[string]string{
			"pods/backend":                    "http:8080",
			"pods/backend:8081":               "http:8081",
			"pods/http:backend:8081":          "http:8081",
			"pods/https:backend:8443":         "https:8443",
			"services/backend:by-name":        "http:8080",
			"services/http:backend:by-name":   "http:8080",
			"services/backend:by-number":      "http:8081",
			"services/backend:81":             "http:8081",
			"services/https:backend:tls":      "https:8443",
			"services/https:backend:7443":     "https:8443",
			"services/http:backend:by-number": "http:8081",
		}
		const rounds = 10
		results := make(chan error)
		for target, want := range targets {
			for range rounds {
				go func() {
					got, err := shared.typed.CoreV1().RESTClient().Get().AbsPath(s.path(target + "/proxy/")).DoRaw(s.Context())
					if err != nil || string(got) != want+` GET / ""` {
						err = fmt.Errorf("%s: got %q and %v, want %s", target, got, err, want)
					}
					results <- err
				}()
			}
		}
		for range rounds * len(targets) {
			if err := <-results; err != nil {
				s.Error(err)
			}
		}
	})
	b.step("every method keeps its path, query and body", func(s scenario) {
		for _, base := range both {
			for method, body := range map[string]string{
				"GET": "", "HEAD": "", "OPTIONS": "", "DELETE": "", "PATCH": "patched", "POST": "posted", "PUT": "put",
			} {
				response, text := s.send(admin, method, base+"/some/path?a=1&b=2", body)
				want := fmt.Sprintf("http:8080 %s /some/path?a=1&b=2 %q", method, body)
				equal(s.T, "status of "+method, response.StatusCode, http.StatusOK)
				equal(s.T, base, response.Header.Get("X-Seen"), want)
				if method != http.MethodHead {
					equal(s.T, base, text, want)
				}
			}
		}
	})
	b.step("without a path GET and HEAD are redirected, and other methods passed on", func(s scenario) {
		for _, base := range both {
			for _, method := range []string{"DELETE", "OPTIONS", "PATCH", "POST", "PUT"} {
				_, text := s.send(admin, method, base+"?a=1", "")
				equal(s.T, base, text, "http:8080 "+method+` /?a=1 ""`)
			}
			for _, method := range []string{"GET", "HEAD"} {
				response, _ := s.send(admin, method, base+"?a=1", "")
				equal(s.T, "status of "+method, response.StatusCode, http.StatusMovedPermanently)
				equal(s.T, "Location", response.Header.Get("Location"), s.path(base+"/?a=1"))
			}
		}
	})
	b.step("links to the backend's root are rewritten", func(s scenario) {
		for _, base := range append(both, "pods/https:backend:8443/proxy") {
			_, text := s.send(admin, http.MethodGet, base+"/page", "")
			equal(s.T, base, text,
				`<a href="`+s.path(base)+`/absolute">a</a><a href="relative">b</a><img src="https://elsewhere.example/c">`)
		}
	})
	b.step("a redirect is rewritten and not followed", func(s scenario) {
		for _, base := range both {
			response, _ := s.send(admin, http.MethodGet, base+"/moved", "")
			equal(s.T, "status", response.StatusCode, http.StatusFound)
			equal(s.T, "Location", response.Header.Get("Location"), s.path(base+"/target?from=moved"))
		}
	})
	b.step("a token needs the right, and does not reach the pod", func(s scenario) {
		account := s.accountConfig()
		response, _ := s.send(account, http.MethodGet, both[0]+"/", "")
		equal(s.T, "status without the right", response.StatusCode, http.StatusForbidden)
		s.grant(`apiGroups: [""], resources: [pods/proxy], verbs: [get]`)
		eventually(s.T, "the right is in force", func() bool {
			response, _ = s.send(account, http.MethodGet, both[0]+"/", "")
			return response.StatusCode == http.StatusOK
		})
		equal(s.T, "Authorization", response.Header.Get("X-Seen-Authorization"), "")
		response, _ = s.send(account, http.MethodPost, both[0]+"/", "")
		equal(s.T, "status of another verb", response.StatusCode, http.StatusForbidden)
	})
	b.step("a node's logs and pods are proxied, with and without the kubelet's port", func(s scenario) {
		node := s.pod("backend").Spec.NodeName
		for _, target := range []string{node, node + ":10250"} {
			for path, want := range map[string]string{"logs/": `href="pods/"`, "pods": s.namespace} {
				text, err := shared.get(s.T, "/api/v1/nodes/"+target+"/proxy/"+path, "*/*")
				must(s.T, err)
				equal(s.T, want+" is in "+text, strings.Contains(text, want), true)
			}
		}
	})
}
