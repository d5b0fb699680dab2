package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// admitted is what the webhooks read of an object or of a connection's options.
type admitted struct {
	Kind      string
	Metadata  struct{ Labels map[string]string }
	Data      map[string]string
	Container string
	Stdin     bool
}

type admissionRequest struct {
	UID, Operation, Name, SubResource string
	Resource                          struct{ Resource string }
	Object, OldObject                 admitted
}

func routeAdmission(routes *http.ServeMux) {
	for path, decide := range map[string]func(*http.Request, admissionRequest) object{
		"deny":         func(_ *http.Request, request admissionRequest) object { return deny(request, "always") },
		"by-label":     byLabel,
		"connect":      denyConnection,
		"slow":         allowLate,
		"add/{key}":    addKey,
		"init":         addInitContainer,
		"change-label": changeLabel,
	} {
		routes.HandleFunc("POST /admit/"+path, func(w http.ResponseWriter, r *http.Request) {
			var review struct {
				APIVersion string
				Request    admissionRequest
			}
			if decode(w, r, &review) {
				response := decide(r, review.Request)
				response["uid"] = review.Request.UID
				respond(w, http.StatusOK, object{"apiVersion": review.APIVersion, "kind": "AdmissionReview", "response": response})
			}
		})
	}
}

func allow() object { return object{"allowed": true} }

// deny gives a reason and no message or code, which the API server has to fill in.
func deny(request admissionRequest, why string) object {
	resource := strings.TrimSuffix(request.Resource.Resource+"/"+request.SubResource, "/")
	reason := fmt.Sprintf("no %s of %s %s: %s", request.Operation, resource, request.Name, why)
	return object{"allowed": false, "status": object{"reason": reason}}
}

func add(path string, value any) object {
	patch, err := json.Marshal([]object{{"op": "add", "path": path, "value": value}})
	if err != nil {
		panic(err)
	}
	return object{"allowed": true, "patchType": "JSONPatch", "patch": patch}
}

// byLabel does what the object's label "verdict" says.
func byLabel(r *http.Request, request admissionRequest) object {
	switch verdict := request.Object.Metadata.Labels["verdict"]; {
	case verdict == "deny":
		return deny(request, "labelled deny")
	case verdict == "hang":
		<-r.Context().Done()
	case request.Operation == "DELETE" && request.OldObject.Metadata.Labels["verdict"] == "keep":
		return deny(request, "labelled keep")
	}
	return allow()
}

func denyConnection(_ *http.Request, request admissionRequest) object {
	options := request.Object
	return deny(request, fmt.Sprintf("%s for container %s with stdin %t", options.Kind, options.Container, options.Stdin))
}

func allowLate(*http.Request, admissionRequest) object {
	time.Sleep(3 * time.Second)
	return allow()
}

// addKey sets a key in data to the keys that were there, which shows the order of webhooks.
func addKey(r *http.Request, request admissionRequest) object {
	return add("/data/"+r.PathValue("key"), strings.Join(slices.Sorted(maps.Keys(request.Object.Data)), ","))
}

func addInitContainer(*http.Request, admissionRequest) object {
	return add("/spec/initContainers", []object{{"name": "added", "image": "added:1"}})
}

func changeLabel(*http.Request, admissionRequest) object {
	return add("/metadata/labels", object{"changed": "true"})
}
