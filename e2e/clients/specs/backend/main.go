// Backend is what runs in the pods of the tests named TestContainers….
//
//	backend serve       an echo server, admission webhooks and a conversion webhook
//	backend aggregate   an aggregated API server
//	backend get URL     prints a response, requested with the pod's token
package main

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"log"
	"net"
	"net/http"
	"os"
)

// The pod's Secret is mounted here. The certificate's file also holds its CA.
const (
	certificateFile = "/tls/tls.crt"
	keyFile         = "/tls/tls.key"
)

func main() {
	var err error
	switch arguments := os.Args[1:]; {
	case len(arguments) == 1 && arguments[0] == "serve":
		err = serve()
	case len(arguments) == 1 && arguments[0] == "aggregate":
		err = aggregate()
	case len(arguments) == 2 && arguments[0] == "get":
		err = printResponse(arguments[1])
	default:
		err = errors.New("usage: backend serve | aggregate | get URL")
	}
	if err != nil {
		log.Fatal(err)
	}
}

func serve() error {
	routes := http.NewServeMux()
	routeEcho(routes)
	routeAdmission(routes)
	routes.HandleFunc("POST /convert", convert)
	for _, address := range []string{":8080", ":8081", "127.0.0.1:8082"} {
		listener, err := net.Listen("tcp", address)
		if err != nil {
			return err
		}
		go func() { log.Fatal(http.Serve(listener, routes)) }()
	}
	return serveTLS(routes)
}

// serveTLS opens the port of the readiness probe, so it comes last.
func serveTLS(handler http.Handler) error {
	server := &http.Server{Addr: ":8443", Handler: handler, TLSConfig: &tls.Config{ClientAuth: tls.RequestClientCert}}
	return server.ListenAndServeTLS(certificateFile, keyFile)
}

// object is any JSON object.
type object = map[string]any

// decode responds with 400 and returns false if the body does not fit.
func decode(w http.ResponseWriter, r *http.Request, into any) bool {
	err := json.NewDecoder(r.Body).Decode(into)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	return err == nil
}

func respond(w http.ResponseWriter, code int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	if err := json.NewEncoder(w).Encode(body); err != nil {
		log.Print(err)
	}
}
