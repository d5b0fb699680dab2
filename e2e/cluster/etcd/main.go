// Command etcd is the etcd 3.6 that kubeadm expects. Debian and conda-forge have only older ones.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
