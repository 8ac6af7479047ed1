// Command etcd is the real etcd server, built from its makers' module.
//
// Debian 12 and conda-forge have only etcd 3.4, from which the API server cannot request a watch's progress. Our server
// then lists everything again every 20 seconds, which could hide a stale cache from the tests.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
