package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
)

func routeEcho(routes *http.ServeMux) {
	routes.HandleFunc("/", echo)
	routes.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<a href="/absolute">a</a><a href="relative">b</a><img src="https://elsewhere.example/c">`)
	})
	routes.Handle("/moved", http.RedirectHandler("/target?from=moved", http.StatusFound))
}

// echo describes the request in the body and, for the sake of HEAD, in a header.
func echo(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	scheme := "http"
	if r.TLS != nil {
		scheme = "https"
	}
	port := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr).Port
	seen := fmt.Sprintf("%s:%d %s %s %q", scheme, port, r.Method, r.RequestURI, body)
	w.Header().Set("X-Seen", seen)
	w.Header().Set("X-Seen-Authorization", r.Header.Get("Authorization"))
	fmt.Fprint(w, seen)
}
