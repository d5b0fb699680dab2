package main

import (
	"encoding/json"
	"log"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

const meta = "io.k8s.apimachinery.pkg.apis.meta.v1."

// The structs that are scalars in JSON.
var scalars = map[string]string{
	"Time": "time", "MicroTime": "microTime", "Quantity": "quantity", "IntOrString": "intOrString",
}

// A table has the types by their names in OpenAPI. src/recorded/types.rs reads the lines.
type table map[string]*typeLine

type typeLine struct {
	Name   string      `json:"name"`
	Atomic bool        `json:"atomic,omitempty"`
	Unions []unionLine `json:"unions,omitempty"`
	Fields []fieldLine `json:"fields"`
	// Crate api defines the type, so it gets no line.
	inRust bool
}

type unionLine struct {
	Discriminator string            `json:"discriminator"`
	Members       map[string]string `json:"members"`
}

type fieldLine struct {
	Name           string          `json:"name"`
	Number         int             `json:"number,omitempty"`
	WirePath       []int           `json:"wirePath,omitempty"`
	Presence       string          `json:"presence"`
	Shape          string          `json:"shape"`
	Required       bool            `json:"required,omitempty"`
	Default        json.RawMessage `json:"default,omitempty"`
	OpenAPIDefault json.RawMessage `json:"openapiDefault,omitempty"`
	Values         []string        `json:"values,omitempty"`
	ListMapKeys    []string        `json:"listMapKeys,omitempty"`
	ListType       string          `json:"listType,omitempty"`
	PatchMergeKey  string          `json:"patchMergeKey,omitempty"`
	PatchMerge     bool            `json:"patchMerge,omitempty"`
	Undescribed    bool            `json:"undescribed,omitempty"`
	// The markers that belong in other tables: gates, validation tags and those of src/marks.rs.
	unrecorded []string
}

func openAPIName(goType reflect.Type) string {
	return reflect.Zero(goType).Interface().(interface{ OpenAPIModelName() string }).OpenAPIModelName()
}

// add records a struct and all that it contains.
func (types table) add(goType reflect.Type, inRust bool) {
	name := openAPIName(goType)
	if types[name] != nil {
		return
	}
	comment := commentOf(goType, "")
	line := &typeLine{
		Name:   name,
		Atomic: comment.value("structType") == "atomic" || comment.value("mapType") == "atomic",
		Fields: []fieldLine{},
		inRust: inRust || name == meta+"ObjectMeta" || name == meta+"DeleteOptions" ||
			strings.HasPrefix(name, "io.k8s.api.flowcontrol."),
	}
	types[name] = line
	if comment.has("union") {
		line.Unions = []unionLine{union(goType)}
	}
	types.addFields(line, goType, nil)
}

func union(goType reflect.Type) unionLine {
	line := unionLine{Members: map[string]string{}}
	for _, field := range reflect.VisibleFields(goType) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if commentOf(goType, field.Name).has("unionDiscriminator") {
			line.Discriminator = name
		} else {
			line.Members[name] = field.Name
		}
	}
	return line
}

// addFields flattens embedded structs, as JSON does. `outer` has their protobuf numbers.
func (types table) addFields(line *typeLine, goType reflect.Type, outer []int) {
	for index := range goType.NumField() {
		field := goType.Field(index)
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "-" || !field.IsExported() {
			continue
		}
		var path []int
		// Protobuf has kind and apiVersion in its envelope.
		if field.Name != "TypeMeta" && goType.Name() != "TypeMeta" {
			path = append(slices.Clone(outer), protobufNumber(goType, field))
		}
		if field.Anonymous && name == "" {
			types.addFields(line, field.Type, path)
			continue
		}
		recorded := fieldLine{Name: name, Presence: presence(field.Type, options), Shape: types.shape(line, field.Type)}
		if len(path) == 1 {
			recorded.Number = path[0]
		} else {
			recorded.WirePath = path
		}
		recorded.addMarkers(goType, field)
		line.Fields = append(line.Fields, recorded)
	}
}

func protobufNumber(owner reflect.Type, field reflect.StructField) int {
	parts := strings.Split(field.Tag.Get("protobuf"), ",")
	if len(parts) < 2 {
		log.Fatalf("%s.%s has no protobuf number", owner, field.Name)
	}
	return must(strconv.Atoi(parts[1]))
}

// presence says how JSON shows a field that is not set.
func presence(goType reflect.Type, options string) string {
	omits := strings.Contains(options, "omitempty") && goType.Kind() != reflect.Struct ||
		strings.Contains(options, "omitzero")
	switch {
	case omits && goType.Kind() == reflect.Pointer:
		return "optional"
	case omits:
		return "omitZero"
	case encode(reflect.Zero(goType).Interface()) == "null":
		return "nullable"
	}
	return "always"
}

func (types table) shape(owner *typeLine, goType reflect.Type) string {
	switch goType.Kind() {
	case reflect.String, reflect.Bool, reflect.Int32, reflect.Int64:
		return goType.Kind().String()
	case reflect.Float64:
		return "double"
	case reflect.Pointer:
		return types.shape(owner, goType.Elem())
	case reflect.Map:
		return "{}" + types.shape(owner, goType.Elem())
	case reflect.Slice:
		if goType.Elem().Kind() == reflect.Uint8 {
			return "bytes"
		}
		return "[]" + types.shape(owner, goType.Elem())
	case reflect.Struct:
		return types.structShape(owner, goType)
	}
	log.Fatalf("%s: the type tables have no shape for %s", owner.Name, goType)
	return ""
}

func (types table) structShape(owner *typeLine, goType reflect.Type) string {
	name := openAPIName(goType)
	if reflect.PointerTo(goType).Implements(reflect.TypeFor[json.Marshaler]()) {
		if scalar, known := scalars[goType.Name()]; known {
			return scalar
		}
		return "json:" + name
	}
	types.add(goType, owner.inRust)
	if own := "." + goType.Name(); name == owner.Name[:strings.LastIndex(owner.Name, ".")]+own {
		return own
	}
	return name
}

// addMarkers adds what kube-apiserver publishes of a field in OpenAPI.
func (line *fieldLine) addMarkers(owner reflect.Type, field reflect.StructField) {
	comment := commentOf(owner, field.Name)
	line.Required = comment.has("required") ||
		!comment.has("optional") && !strings.Contains(field.Tag.Get("json"), "omitempty")
	value := defaultOf(owner, comment)
	switch isZero := slices.Contains([]string{`""`, "0", "false", "{}"}, string(value)); {
	case isZero && line.Presence == "always":
	case isZero && line.Presence == "omitZero":
		line.OpenAPIDefault = value
	default:
		line.Default = value
	}
	inner := field.Type
	for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, inner.Kind()) {
		inner = inner.Elem()
	}
	line.Values = enumValues(inner)
	strategy := field.Tag.Get("patchStrategy")
	if strings.HasPrefix(line.Shape, "[]") {
		if line.ListMapKeys = comment.values("listMapKey"); line.ListMapKeys == nil {
			line.ListType = comment.value("listType")
		}
		line.PatchMergeKey = field.Tag.Get("patchMergeKey")
		line.PatchMerge = line.PatchMergeKey == "" && strategy == "merge"
	}
	line.Undescribed = !comment.hasText && inner.Kind() == reflect.Struct && field.Type == reflect.PointerTo(inner)
	line.unrecorded = comment.startingWith("featureGate", "k8s:", "mapType", "structType")
	if strategy != "" && strategy != "merge" {
		line.unrecorded = append(line.unrecorded, "+patchStrategy="+strategy)
	}
}
