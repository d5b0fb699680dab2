package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

type (
	definition = apiextensionsv1.CustomResourceDefinition
	schema     = apiextensionsv1.JSONSchemaProps
	rules      = apiextensionsv1.ValidationRules
)

// tooManyReplicas is the message of a CEL rule that every CRD has.
const tooManyReplicas = "replicas must not exceed maxReplicas"

var words = strings.Fields(`address backup certificate cluster container endpoint image interval listener
	metric network policy probe provider resource route schedule secret selector storage target volume`)

// definitions makes the same 50 CRDs each time, the largest first. As among operators, most are small
// and a few are as large as those that embed pod templates. Names, descriptions and bounds are random,
// so that a server cannot reuse its work on one CRD for the next.
func definitions() []*definition {
	g := generator{rand.New(rand.NewPCG(1, 1))}
	var all []*definition
	for _, class := range []struct{ count, kilobytes int }{{3, 300}, {5, 100}, {12, 30}, {15, 12}, {15, 5}} {
		for range class.count {
			all = append(all, g.definition(len(all), class.kilobytes*1000))
		}
	}
	return all
}

type generator struct{ *rand.Rand }

// definition makes a CRD of at least size bytes of JSON.
func (g generator) definition(index, size int) *definition {
	spec := g.object(map[string]schema{
		"replicas":    {Type: "integer", Format: "int32", Minimum: new(0.0)},
		"maxReplicas": {Type: "integer", Format: "int32", Default: &apiextensionsv1.JSON{Raw: []byte("10")}},
		"image":       {Type: "string", XValidations: rules{{Rule: "self == oldSelf", Message: "is immutable"}}},
	})
	spec.Required = []string{"replicas", "image"}
	spec.XValidations = rules{{Rule: "self.replicas <= self.maxReplicas", Message: tooManyReplicas}}
	root := g.object(map[string]schema{"spec": spec, "status": g.status()})
	for i, left := 0, size-jsonSize(root); left > 0; i++ {
		section := g.section(min(left/10_000, 3))
		spec.Properties[fmt.Sprint("section", i)] = section
		left -= jsonSize(section)
	}
	group, kind := fmt.Sprintf("operator%d.example.com", index%7), fmt.Sprint("Widget", index)
	plural := strings.ToLower(kind) + "s"
	return &definition{
		ObjectMeta: metav1.ObjectMeta{Name: plural + "." + group},
		Spec: apiextensionsv1.CustomResourceDefinitionSpec{
			Group: group,
			Scope: apiextensionsv1.NamespaceScoped,
			Names: apiextensionsv1.CustomResourceDefinitionNames{Plural: plural, Kind: kind},
			Versions: []apiextensionsv1.CustomResourceDefinitionVersion{{
				Name: "v1", Served: true, Storage: true,
				Schema: &apiextensionsv1.CustomResourceValidation{OpenAPIV3Schema: &root},
				Subresources: &apiextensionsv1.CustomResourceSubresources{
					Status: &apiextensionsv1.CustomResourceSubresourceStatus{},
				},
			}},
		},
	}
}

// section makes an object with so many levels of objects and lists below it. One in three has a rule.
func (g generator) section(depth int) schema {
	first, second := g.word()+"Name", g.word()+"Ref"
	fields := map[string]schema{
		"name":               {Type: "string", MaxLength: new(int64(63)), Pattern: "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"},
		first:                {Type: "string", MaxLength: new(int64(253))},
		second:               {Type: "string"},
		g.word() + "Seconds": {Type: "integer", Format: "int64", Maximum: new(float64(g.IntN(3600)))},
		g.word() + "Enabled": {Type: "boolean"},
	}
	if depth > 0 {
		fields[g.word()+"Options"] = g.section(depth - 1)
		fields[g.word()+"List"] = listBy("name", g.section(depth-1))
	}
	section := g.object(fields)
	if g.IntN(3) == 0 {
		choices := []string{
			fmt.Sprintf("!(has(self.%s) && has(self.%s))", first, second),
			fmt.Sprintf("!has(self.%s) || self.%[1]s.startsWith('%s-')", first, g.word()),
			fmt.Sprintf("['%s', '%s'].all(reserved, self.name != reserved)", g.word(), g.word()),
		}
		section.XValidations = rules{{Rule: choices[g.IntN(len(choices))], Message: g.text(6)}}
	}
	return section
}

func (g generator) status() schema {
	return g.object(map[string]schema{
		"observedGeneration": {Type: "integer", Format: "int64"},
		"conditions": listBy("type", g.object(map[string]schema{
			"type":               {Type: "string", MaxLength: new(int64(316))},
			"status":             {Type: "string", Enum: []apiextensionsv1.JSON{{Raw: []byte(`"True"`)}, {Raw: []byte(`"False"`)}}},
			"reason":             {Type: "string", Pattern: "^[A-Za-z]+$"},
			"lastTransitionTime": {Type: "string", Format: "date-time"},
		})),
	})
}

// object describes each field: descriptions are most of a real CRD's bytes.
func (g generator) object(fields map[string]schema) schema {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		field := fields[name]
		field.Description = g.text(5 + g.IntN(40))
		fields[name] = field
	}
	return schema{Type: "object", Properties: fields}
}

func (g generator) word() string { return words[g.IntN(len(words))] }

func (g generator) text(length int) string {
	text := make([]string, length)
	for i := range text {
		text[i] = g.word()
	}
	return strings.Join(text, " ")
}

func listBy(key string, item schema) schema {
	item.Required = []string{key}
	return schema{
		Type: "array", MaxItems: new(int64(16)), XListType: new("map"), XListMapKeys: []string{key},
		Items: &apiextensionsv1.JSONSchemaPropsOrArray{Schema: &item},
	}
}

func jsonSize(s schema) int {
	text, _ := json.Marshal(s) // A schema holds nothing that JSON cannot.
	return len(text)
}
