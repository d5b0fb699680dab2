// An operator that creates a ConfigMap for each Order, and has each kind of webhook.
// Its client is kubectl, so that it builds in seconds.
package main

import (
	"encoding/json"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

type object = map[string]any

// request has the fields of an AdmissionRequest and of a ConversionRequest.
type request struct {
	UID               string   `json:"uid"`
	Object            object   `json:"object"`
	Objects           []object `json:"objects"`
	DesiredAPIVersion string   `json:"desiredAPIVersion"`
}

func main() {
	// This is controller-runtime's default.
	certificates := filepath.Join(os.TempDir(), "k8s-webhook-server", "serving-certs")

	go reconcile()
	http.Handle("POST /mutate", webhook(mutate))
	http.Handle("POST /validate", webhook(validate))
	http.Handle("POST /convert", webhook(convert))
	log.Fatal(http.ListenAndServeTLS("127.0.0.1:"+os.Getenv("WEBHOOK_PORT"),
		filepath.Join(certificates, "tls.crt"), filepath.Join(certificates, "tls.key"), nil))
}

func reconcile() {
	handled := map[string]bool{}
	for range time.Tick(200 * time.Millisecond) {
		for name := range strings.FieldsSeq(kubectl("get", "orders.v1.example.com", "-o=jsonpath={.items[*].metadata.name}")) {
			if !handled[name] {
				handled[name] = kubectl("create", "configmap", name) != ""
			}
		}
	}
}

// kubectl returns the command's output, which is empty if it fails.
func kubectl(arguments ...string) string {
	// It can outlive the operator and its kubeconfig. Without the flag, it would then call localhost:8080.
	command := exec.Command("kubectl", append(arguments, "--kubeconfig", os.Getenv("KUBECONFIG"))...)
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		return ""
	}
	return string(output)
}

func webhook(respond func(request) object) http.HandlerFunc {
	return func(writer http.ResponseWriter, call *http.Request) {
		var review struct {
			APIVersion string  `json:"apiVersion"`
			Kind       string  `json:"kind"`
			Request    request `json:"request"`
		}
		if err := json.NewDecoder(call.Body).Decode(&review); err != nil {
			http.Error(writer, err.Error(), http.StatusBadRequest)
			return
		}

		response := respond(review.Request)
		response["uid"] = review.Request.UID
		writer.Header().Set("Content-Type", "application/json")
		answer := object{"apiVersion": review.APIVersion, "kind": review.Kind, "response": response}
		if err := json.NewEncoder(writer).Encode(answer); err != nil {
			log.Print(err)
		}
	}
}

func mutate(request) object {
	patch := []byte(`[{"op": "add", "path": "/mutated", "value": true}]`)
	return object{"allowed": true, "patchType": "JSONPatch", "patch": patch}
}

func validate(asked request) object {
	if asked.Object["item"] == nil {
		return object{"allowed": false, "status": object{"message": "an order needs an item"}}
	}
	return object{"allowed": true}
}

func convert(asked request) object {
	for _, order := range asked.Objects {
		order["apiVersion"] = asked.DesiredAPIVersion
		order["converted"] = true
	}
	return object{"result": object{"status": "Success"}, "convertedObjects": asked.Objects}
}
