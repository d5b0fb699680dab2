// Command record sends loads of client-go clients to a kube-apiserver, each under several flow
// control configurations, and keeps the audit logs for the tests of `apiserver apf simulate`.
// crates/insight/tests/data/README.md has the server's flags.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"sync"
	"time"

	"k8s.io/client-go/tools/clientcmd"
)

type load struct {
	Name    string
	Clients []client
	// The first is the state before a change.
	Configurations []configuration
}

type configuration struct {
	Name string
	// Earlier levels take precedence.
	Levels []level
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	kubeconfig := flag.String("kubeconfig", "", "an administrator's kubeconfig for a disposable server")
	auditLog := flag.String("audit-log", "", "that server's audit log")
	output := flag.String("output", ".", "the directory for the recordings")
	duration := flag.Duration("duration", 13*time.Second, "the length of each run")
	flag.Parse()
	if *kubeconfig == "" || *auditLog == "" || flag.NArg() != 1 {
		log.Fatal("usage: record -kubeconfig FILE -audit-log FILE [-output DIRECTORY] LOADS.json")
	}
	var loads []load
	check(json.Unmarshal(must(os.ReadFile(flag.Arg(0))), &loads))
	config := must(clientcmd.BuildConfigFromFlags("", *kubeconfig))
	server := cluster{connect(*config, 0)}
	server.fill()
	for _, load := range loads {
		for _, configuration := range load.Configurations {
			name := load.Name + "-" + configuration.Name
			server.configure(name, configuration.Levels)
			start := must(os.Stat(*auditLog)).Size()
			ctx, cancel := context.WithTimeout(context.Background(), *duration)
			var clients sync.WaitGroup
			for _, client := range load.Clients {
				clients.Go(func() { client.run(ctx, *config) })
			}
			clients.Wait()
			cancel()
			stem := filepath.Join(*output, name)
			writeGzip(stem+".json.gz", server.state())
			writeGzip(stem+".audit.jsonl.gz", events(*auditLog, start)...)
			fmt.Println(name)
		}
	}
}
