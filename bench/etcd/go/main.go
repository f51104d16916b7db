// Command etcd is etcd's server, which the benchmark compares Quorate with. go.mod also names etcd's load generator as a tool.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
