package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
)

const (
	group        = "notes.example.com"
	groupVersion = group + "/v1"
)

// note is the one kind of the aggregated server.
type note struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name      string `json:"name"`
		Namespace string `json:"namespace"`
	} `json:"metadata"`
	Author caller `json:"author"`
}

type notes struct {
	sync.Mutex
	items []note
}

// handler returns a status code and a body.
type handler func(r *http.Request, user caller) (int, any)

func aggregate() error {
	d, err := newDelegate()
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	for path, document := range documents() {
		routes.Handle("GET "+path, d.guard("", func(*http.Request, caller) (int, any) { return http.StatusOK, document }))
	}
	stored := &notes{}
	const collection = " /apis/" + groupVersion + "/namespaces/{namespace}/notes"
	routes.Handle("POST"+collection, d.guard("create", stored.create))
	routes.Handle("GET"+collection, d.guard("list", stored.list))
	// The API server asks for no such verb, so only this server's own review can refuse it.
	routes.Handle("DELETE"+collection+"/{name}", d.guard("erase", stored.delete))
	return serveTLS(routes)
}

func documents() map[string]object {
	return map[string]object{
		"/apis/" + groupVersion: {"apiVersion": "v1", "kind": "APIResourceList", "groupVersion": groupVersion, "resources": []object{
			{"name": "notes", "singularName": "note", "kind": "Note", "namespaced": true, "verbs": []string{"create", "delete", "list"}},
		}},
		"/openapi/v3": {"paths": object{
			"apis/" + groupVersion: object{"serverRelativeURL": "/openapi/v3/apis/" + groupVersion + "?hash=1"},
		}},
		"/openapi/v3/apis/" + groupVersion: {"openapi": "3.0.0", "info": object{"title": "Notes", "version": "v1"}, "paths": object{}},
	}
}

// guard lets users through who have this verb on notes or, without one, may get the path.
func (d *delegate) guard(verb string, next handler) http.HandlerFunc {
	decide := func(r *http.Request) (int, any) {
		user, err := d.authenticate(r)
		if err != nil {
			return failure(http.StatusUnauthorized, err.Error())
		}
		question := object{"nonResourceAttributes": object{"verb": "get", "path": r.URL.Path}}
		if verb != "" {
			question = object{"resourceAttributes": object{
				"verb": verb, "group": group, "resource": "notes", "namespace": r.PathValue("namespace"), "name": r.PathValue("name")}}
		}
		allowed, err := d.allows(user, question)
		if err != nil {
			return failure(http.StatusInternalServerError, err.Error())
		}
		if !allowed {
			return failure(http.StatusForbidden, fmt.Sprintf("the backend refuses %s to %s, known by %s", verb, user.Username, user.Via))
		}
		return next(r, user)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		code, body := decide(r)
		respond(w, code, body)
	}
}

func failure(code int, message string) (int, any) {
	reason := strings.ReplaceAll(http.StatusText(code), " ", "")
	return code, object{"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": message}
}

func (n *notes) create(r *http.Request, user caller) (int, any) {
	var made note
	if err := json.NewDecoder(r.Body).Decode(&made); err != nil {
		return failure(http.StatusBadRequest, err.Error())
	}
	made.Metadata.Namespace, made.Author = r.PathValue("namespace"), user
	n.Lock()
	defer n.Unlock()
	n.items = append(n.items, made)
	return http.StatusCreated, made
}

func (n *notes) list(r *http.Request, _ caller) (int, any) {
	n.Lock()
	defer n.Unlock()
	items := slices.DeleteFunc(append([]note{}, n.items...), func(item note) bool {
		return item.Metadata.Namespace != r.PathValue("namespace")
	})
	return http.StatusOK, object{"apiVersion": groupVersion, "kind": "NoteList", "metadata": object{}, "items": items}
}

func (n *notes) delete(r *http.Request, _ caller) (int, any) {
	n.Lock()
	defer n.Unlock()
	at := slices.IndexFunc(n.items, func(item note) bool {
		return item.Metadata.Namespace == r.PathValue("namespace") && item.Metadata.Name == r.PathValue("name")
	})
	if at < 0 {
		return failure(http.StatusNotFound, "there is no such note")
	}
	deleted := n.items[at]
	n.items = slices.Delete(n.items, at, at+1)
	return http.StatusOK, deleted
}
