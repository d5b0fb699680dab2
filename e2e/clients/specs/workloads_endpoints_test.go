package specs

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestWorkloadsEndpoints(t *testing.T) {
	c := clusterWithNodes(t)
	const service = "selector: {app: web}, ports: [{port: 80, targetPort: http}]"
	expectEmpty := func(s scenario) {
		s.Helper()
		s.expect("Endpoints", itsName+" {..ip}", "web")
		s.expect("EndpointSlice", itsOwner+" {..addresses}", "web")
	}

	c.run(t, "a Service without pods has empty ones until it is deleted", func(s scenario) {
		s.create("Service", "web", service)
		expectEmpty(s)
		s.delete("Service", "web", metav1.DeletePropagationBackground)
		s.expectNone("Endpoints")
		s.expectNone("EndpointSlice")
	})
	c.run(t, "they follow a selected pod", func(s scenario) {
		s.create("Service", "web", service)
		s.create("Pod", "one", "containers: [{name: main, image: v1, ports: [{name: http, containerPort: 8080}]}]")
		s.expectReady("v1")
		address := s.rows("Pod", "{.status.podIP}:8080")[0]
		s.expect("Endpoints", "{..addresses[*].ip}:{..port} {..targetRef.name}", address+" one")
		s.expect("EndpointSlice", "{..addresses[*]}:{..port} {..ready}", address+" true")

		s.setState("one", "unready")
		s.expect("Endpoints", "{..notReadyAddresses[*].ip}:{..port}", address)
		s.expect("EndpointSlice", "{..ready}", "false")

		s.delete("Pod", "one", metav1.DeletePropagationBackground)
		expectEmpty(s)
	})
}
