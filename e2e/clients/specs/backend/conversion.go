package main

import (
	"net/http"
	"strings"
)

// convert turns v1's `size: 4x3` into v2's `width: "4"` and `height: "3"`, and back.
func convert(w http.ResponseWriter, r *http.Request) {
	var review struct {
		APIVersion string
		Request    struct {
			UID, DesiredAPIVersion string
			Objects                []object
		}
	}
	if !decode(w, r, &review) {
		return
	}
	request := review.Request
	result := object{"status": "Success"}
	for _, item := range request.Objects {
		if item["apiVersion"] == request.DesiredAPIVersion {
			result = object{"status": "Failure", "message": "an object is in the desired version already"}
		}
		item["apiVersion"] = request.DesiredAPIVersion
		if strings.HasSuffix(request.DesiredAPIVersion, "/v2") {
			item["width"], item["height"], _ = strings.Cut(take(item, "size"), "x")
		} else {
			item["size"] = take(item, "width") + "x" + take(item, "height")
		}
	}
	respond(w, http.StatusOK, object{"apiVersion": review.APIVersion, "kind": "ConversionReview",
		"response": object{"uid": request.UID, "result": result, "convertedObjects": request.Objects}})
}

func take(item object, key string) string {
	value, _ := item[key].(string)
	delete(item, key)
	return value
}
