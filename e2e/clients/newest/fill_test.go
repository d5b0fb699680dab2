package newest

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"
)

// Values of the types that have a JSON form of their own.
var samples = map[string]string{
	"Time":                         `"2100-01-02T03:04:05Z"`,
	"MicroTime":                    `"2100-01-02T03:04:05.000006Z"`,
	"Quantity":                     `"3Mi"`,
	"IntOrString":                  `"a"`,
	"RawExtension":                 `{"a":1}`,
	"JSON":                         `{"a":1}`,
	"JSONSchemaPropsOrArray":       `{"type":"string"}`,
	"JSONSchemaPropsOrBool":        `{"type":"string"}`,
	"JSONSchemaPropsOrStringArray": `["a"]`,
	"ObjectMeta":                   `{"name":"filled","labels":{"a":"b"}}`,
}

// A filler sets every field. Its values differ, so that two swapped fields show.
type filler struct {
	t     *testing.T
	count int
}

// fill leaves a struct empty inside itself; `outer` has the enclosing ones.
func (f *filler) fill(value reflect.Value, outer ...reflect.Type) {
	f.count++
	if sample, known := samples[value.Type().Name()]; known {
		must(f.t, json.Unmarshal([]byte(sample), value.Addr().Interface()))
		return
	}
	filled := func(goType reflect.Type) reflect.Value {
		inner := reflect.New(goType).Elem()
		f.fill(inner, outer...)
		return inner
	}
	switch goType := value.Type(); goType.Kind() {
	case reflect.String:
		value.SetString(fmt.Sprint("s", f.count))
	case reflect.Bool:
		value.SetBool(true)
	case reflect.Pointer:
		value.Set(filled(goType.Elem()).Addr())
	case reflect.Slice:
		value.Set(reflect.Append(value, filled(goType.Elem())))
	case reflect.Map:
		value.Set(reflect.MakeMap(goType))
		value.SetMapIndex(filled(goType.Key()), filled(goType.Elem()))
	case reflect.Struct:
		if goType.Name() == "TypeMeta" || slices.Contains(outer, goType) {
			return
		}
		for index := range goType.NumField() {
			f.fill(value.Field(index), append(outer, goType)...)
		}
		for _, pair := range aliases {
			if one, other := value.FieldByName(pair[0]), value.FieldByName(pair[1]); one.IsValid() && other.IsValid() {
				if other.Kind() == reflect.Slice {
					other = other.Index(0)
				}
				if other.Kind() == reflect.Struct {
					other = other.Field(0)
				}
				other.SetString(one.String())
			}
		}
	default:
		value.Set(reflect.ValueOf(f.count).Convert(goType))
	}
}

// The fields that a server keeps equal.
var aliases = [][2]string{
	{"ServiceAccountName", "DeprecatedServiceAccount"}, {"PodIP", "PodIPs"}, {"PodCIDR", "PodCIDRs"}, {"ClusterIP", "ClusterIPs"},
}
