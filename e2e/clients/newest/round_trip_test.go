package newest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
)

// A filled object is never valid. So it is read from the audit log after the server has decoded it,
// and it is imported into a store for the server to encode it.

var mediaTypes = []string{runtime.ContentTypeJSON, runtime.ContentTypeProtobuf}

type served struct {
	metav1.APIResource
	kind       schema.GroupVersionKind
	collection string
	filled     runtime.Object
}

func discover(t *testing.T, client *rest.RESTClient, verb string) (found []served) {
	var groups metav1.APIGroupList
	must(t, client.Get().AbsPath("/apis").Do(t.Context()).Into(&groups))
	roots := []string{"/api/v1"}
	for _, group := range groups.Groups {
		for _, version := range group.Versions {
			roots = append(roots, "/apis/"+version.GroupVersion)
		}
	}
	for _, root := range roots {
		var list metav1.APIResourceList
		must(t, client.Get().AbsPath(root).Do(t.Context()).Into(&list))
		for _, resource := range list.APIResources {
			if strings.Contains(resource.Name, "/") || !slices.Contains(resource.Verbs, verb) {
				continue
			}
			kind := schema.FromAPIVersionAndKind(list.GroupVersion, resource.Kind)
			object, err := scheme.Scheme.New(kind)
			must(t, err)
			(&filler{t: t}).fill(reflect.ValueOf(object).Elem())
			switch object := object.(type) {
			case *core.Secret:
				// Decoding moves it into data.
				object.StringData = nil
			case *apiextensions.CustomResourceDefinition:
				object.Status.AcceptedNames = object.Spec.Names
			}
			object.GetObjectKind().SetGroupVersionKind(kind)
			collection := path.Join(root, resource.Name)
			if resource.Namespaced {
				object.(metav1.Object).SetNamespace("default")
				collection = path.Join(root, "namespaces/default", resource.Name)
			}
			found = append(found, served{resource, kind, collection, object})
		}
	}
	if t.Logf("%d kinds", len(found)); len(found) < 60 {
		t.Fatal("kinds are missing")
	}
	return found
}

func encode(t *testing.T, mediaType string, object runtime.Object) []byte {
	info, _ := runtime.SerializerInfoForMediaType(scheme.Codecs.SupportedMediaTypes(), mediaType)
	encoded, err := runtime.Encode(info.Serializer, object)
	must(t, err)
	return bytes.TrimSuffix(encoded, []byte("\n"))
}

// requireFields fails for each value of `sent` that the server's encoding lacks. Defaults may be added.
func requireFields(t *testing.T, sent runtime.Object, encoded []byte) {
	received, err := runtime.Decode(scheme.Codecs.UniversalDeserializer(), encoded)
	must(t, err)
	var want, got any
	must(t, json.Unmarshal(encode(t, runtime.ContentTypeJSON, sent), &want))
	must(t, json.Unmarshal(encode(t, runtime.ContentTypeJSON, received), &got))
	compare(t, sent.GetObjectKind().GroupVersionKind().Kind, want, got)
}

func compare(t *testing.T, at string, want, got any) {
	fields, isObject := got.(map[string]any)
	items, _ := got.([]any)
	if wanted, ok := want.(map[string]any); ok && isObject {
		for name, value := range wanted {
			compare(t, at+"."+name, value, fields[name])
		}
	} else if wanted, ok := want.([]any); ok && len(items) > 0 {
		compare(t, at, wanted[0], items[0])
	} else if !reflect.DeepEqual(want, got) {
		t.Errorf("%s: sent %v, received %v", at, want, got)
	}
}

// audited waits for the object of the request with this audit ID.
func audited(t *testing.T, log, id string) []byte {
	for range 600 {
		text, err := os.ReadFile(log)
		must(t, err)
		for line := range bytes.Lines(text) {
			var event struct{ RequestObject json.RawMessage }
			if bytes.Contains(line, fmt.Appendf(nil, "%q", id)) && json.Unmarshal(line, &event) == nil {
				return event.RequestObject
			}
		}
		time.Sleep(50 * time.Millisecond)
	}
	t.Fatal("the request is not audited")
	return nil
}

func TestTheServerDecodesEveryField(t *testing.T) {
	policy, log := filepath.Join(t.TempDir(), "policy"), filepath.Join(t.TempDir(), "log")
	must(t, os.WriteFile(policy, []byte(`{"apiVersion": "audit.k8s.io/v1", "kind": "Policy",
		"omitStages": ["RequestReceived"], "rules": [{"level": "Request", "verbs": ["create"]}]}`), 0o600))
	client := start(t, t.TempDir(), "--audit-policy-file="+policy, "--audit-log-path="+log)
	for _, each := range discover(t, client, "create") {
		for _, mediaType := range mediaTypes {
			t.Run(each.collection+" "+mediaType, func(t *testing.T) {
				var code int
				err := client.Post().AbsPath(each.collection).Param("dryRun", "All").Param("fieldValidation", "Strict").
					SetHeader("Content-Type", mediaType).SetHeader("Audit-ID", t.Name()).
					Body(encode(t, mediaType, each.filled)).Do(t.Context()).StatusCode(&code).Error()
				object := audited(t, log, t.Name())
				if object == nil {
					t.Fatalf("not decoded: %d %v", code, err)
				}
				requireFields(t, each.filled, object)
			})
		}
	}
}

func TestTheServerEncodesEveryField(t *testing.T) {
	// These two are converted from the stored form of another version.
	kinds := slices.DeleteFunc(discover(t, start(t, t.TempDir()), "watch"), func(each served) bool {
		return slices.Contains([]string{"autoscaling/v1", "events.k8s.io/v1"}, each.kind.GroupVersion().String())
	})
	var lines []string
	for index, each := range kinds {
		key := path.Join("/registry", each.kind.Group, each.Name, each.filled.(metav1.Object).GetNamespace(), "filled")
		lines = append(lines, fmt.Sprintf(`{"key":%q,"created":%d,"modified":%[2]d,"value":%q}`+"\n",
			key, index+2, encode(t, runtime.ContentTypeJSON, each.filled)))
	}
	slices.Sort(lines)
	header := fmt.Sprintf(`{"format":"apiserver objects","version":1,"revision":1000,"keys":%d}`+"\n", len(lines))
	export, data := filepath.Join(t.TempDir(), "export"), t.TempDir()
	must(t, os.WriteFile(export, []byte(header+strings.Join(lines, "")), 0o600))
	must(t, program(t, "storage", "import", "--data-dir", data, "-f", export).Run())
	client := start(t, data, "--controllers=")
	for _, each := range kinds {
		for _, mediaType := range mediaTypes {
			t.Run(each.collection+" "+mediaType, func(t *testing.T) {
				var contentType string
				body, err := client.Get().AbsPath(each.collection, "filled").SetHeader("Accept", mediaType).
					Do(t.Context()).ContentType(&contentType).Raw()
				must(t, err)
				compare(t, "Content-Type", mediaType, contentType)
				requireFields(t, each.filled, body)
			})
		}
	}
}
