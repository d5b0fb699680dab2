//go:build e2e

package e2e

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Ginkgo's flag, without the time that Ginkgo takes to build.
var skipped = flag.String("ginkgo.skip", "", "the test to skip")

func kubectl(input string, arguments ...string) (string, error) {
	command := exec.Command("kubectl", arguments...)
	command.Stdin = strings.NewReader(input)
	output, err := command.CombinedOutput()
	return string(output), err
}

// create returns the name of a new Order, or kubectl's error message.
func create(fields string) (string, error) {
	order := "apiVersion: example.com/v1\nkind: Order\nmetadata: {generateName: order-}\n" + fields
	return kubectl(order, "create", "-f", "-", "-o=jsonpath={.metadata.name}")
}

func TestTheSetupAndTheMetricsAreSkipped(t *testing.T) {
	if os.Getenv("DEPLOYED") == "" || *skipped != "metrics" {
		t.Fatal("a Kubebuilder suite would now need real containers")
	}
}

func TestAnOrderWithoutAnItemIsDenied(t *testing.T) {
	if output, err := create(""); err == nil || !strings.Contains(output, "an order needs an item") {
		t.Fatal(output, err)
	}
}

func TestAnOrderIsMutatedConvertedAndReconciled(t *testing.T) {
	name, err := create("item: Käse")
	if err != nil {
		t.Fatal(name, err)
	}

	fields, err := kubectl("", "get", "orders.v2.example.com", name, "-o=jsonpath={.item} {.mutated} {.converted}")
	if fields != "Käse true true" {
		t.Fatal(fields, err)
	}

	timeout := cmp.Or(os.Getenv("RECONCILE_TIMEOUT"), "60s")
	if output, err := kubectl("", "wait", "--for=create", "--timeout="+timeout, "configmap/"+name); err != nil {
		t.Fatal("the order got no ConfigMap:", output)
	}
}
