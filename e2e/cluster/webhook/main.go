// An admission webhook that allows everything, with its pod's name as a warning.
//
// On SIGUSR1 it closes its port and its connections but keeps running, so its pod stays ready.
package main

import (
	"encoding/json"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
)

func review(writer http.ResponseWriter, request *http.Request) {
	var asked struct{ Request struct{ UID string } }
	if err := json.NewDecoder(request.Body).Decode(&asked); err != nil {
		http.Error(writer, err.Error(), http.StatusBadRequest)
		return
	}
	writer.Header().Set("Content-Type", "application/json")
	json.NewEncoder(writer).Encode(map[string]any{
		"apiVersion": "admission.k8s.io/v1",
		"kind":       "AdmissionReview",
		"response":   map[string]any{"uid": asked.Request.UID, "allowed": true, "warnings": []string{os.Getenv("HOSTNAME")}},
	})
}

func main() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGTERM)
	server := &http.Server{Addr: ":8443", Handler: http.HandlerFunc(review)}
	go func() { log.Print(server.ListenAndServeTLS("/tls.crt", "/tls.key")) }()
	for <-signals == syscall.SIGUSR1 {
		server.Close()
	}
}
