package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
)

const (
	namespace   = "shop"
	inNamespace = "/api/v1/namespaces/" + namespace + "/"
	flowControl = "/apis/flowcontrol.apiserver.k8s.io/v1/"
	schemas     = flowControl + "flowschemas"
	levels      = flowControl + "prioritylevelconfigurations"
)

var (
	usedMetrics  = regexp.MustCompile(`(?m)^apiserver_(resource_\w+\{.*"configmaps"|flowcontrol_\w+_limit_seats\{).*\n`)
	measuredSize = regexp.MustCompile(`size_estimate_bytes\{.*\} \d{4}`)
)

// A level neither lends nor borrows.
type level struct {
	// A service account, or "*" for all.
	User   string
	Shares int
	// Without it, the level rejects.
	Queuing object
}

type cluster struct{ *rest.RESTClient }

func (c cluster) get(path string) []byte {
	return must(c.Get().AbsPath(path).SetHeader("Accept", "*/*").DoRaw(context.Background()))
}

func (c cluster) create(path, name string, body object) {
	body["metadata"] = object{"name": name, "labels": object{"recorded": "true"}}
	err := c.Post().AbsPath(path).Body(must(json.Marshal(body))).Do(context.Background()).Error()
	if !errors.IsAlreadyExists(err) {
		check(err)
	}
}

func (c cluster) metrics() string {
	return strings.Join(usedMetrics.FindAllString(string(c.get("/metrics")), -1), "")
}

// fill stores what the clients read, and waits until the server has measured it.
func (c cluster) fill() {
	c.create("/api/v1/namespaces", namespace, object{})
	c.create("/apis/rbac.authorization.k8s.io/v1/namespaces/"+namespace+"/rolebindings", "load", object{
		"roleRef":  object{"kind": "ClusterRole", "name": "cluster-admin"},
		"subjects": []object{{"kind": "Group", "name": "system:serviceaccounts:" + namespace}},
	})
	data := object{}
	for key := range 30 {
		data[fmt.Sprint("key-", key)] = strings.Repeat("x", 30)
	}
	for number := range 400 {
		c.create(inNamespace+"configmaps", fmt.Sprint("item-", number), object{"data": data})
	}
	measured := func(context.Context) (bool, error) { return measuredSize.MatchString(c.metrics()), nil }
	check(wait.PollUntilContextTimeout(context.Background(), 5*time.Second, 4*time.Minute, true, measured))
}

// configure names the levels after the run, because the server keeps Retry-After by a level's name.
func (c cluster) configure(run string, wanted []level) {
	for _, path := range []string{schemas, levels} {
		must(c.Delete().AbsPath(path).Param("labelSelector", "recorded").DoRaw(context.Background()))
	}
	for number, level := range wanted {
		name, all := fmt.Sprint(run, "-", number), []string{"*"}
		response := object{"type": "Reject"}
		if level.Queuing != nil {
			response = object{"type": "Queue", "queuing": level.Queuing}
		}
		c.create(levels, name, object{"spec": object{"type": "Limited", "limited": object{
			"nominalConcurrencyShares": level.Shares, "borrowingLimitPercent": 0, "limitResponse": response,
		}}})
		account := object{"namespace": namespace, "name": level.User}
		c.create(schemas, name, object{"spec": object{
			"matchingPrecedence":         600 + number,
			"priorityLevelConfiguration": object{"name": name},
			"distinguisherMethod":        object{"type": "ByUser"},
			"rules": []object{{
				"subjects":      []object{{"kind": "ServiceAccount", "serviceAccount": account}},
				"resourceRules": []object{{"verbs": all, "apiGroups": all, "resources": all, "namespaces": all}},
			}},
		}})
	}
	// kube-apiserver applies them in the background.
	time.Sleep(700 * time.Millisecond)
}

// state has the format of `e2e record-apf`.
func (c cluster) state() object {
	var items []object
	for _, path := range []string{schemas, levels} {
		var list struct {
			APIVersion, Kind string
			Items            []object
		}
		check(json.Unmarshal(c.get(path), &list))
		for _, item := range list.Items {
			items = append(items, object{
				"apiVersion": list.APIVersion,
				"kind":       strings.TrimSuffix(list.Kind, "List"),
				"metadata":   object{"name": item["metadata"].(object)["name"]},
				"spec":       item["spec"],
			})
		}
	}
	return object{"objects": object{"apiVersion": "v1", "kind": "List", "items": items}, "metrics": c.metrics()}
}
