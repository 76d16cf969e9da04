// go-redis with TLS and a key. The driver's side is described in xtask/src/frameworks/secured.rs.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"

	"github.com/redis/go-redis/v9"
)

func main() {
	bundle, err := os.ReadFile(os.Getenv("CA_FILE"))
	if err != nil {
		log.Fatal(err)
	}
	secured := &tls.Config{RootCAs: x509.NewCertPool()}
	secured.RootCAs.AppendCertsFromPEM(bundle)
	nodes, key := []string{os.Getenv("HOST") + ":" + os.Getenv("PORT")}, os.Getenv("KEY")
	var client redis.Cmdable
	switch os.Args[1] {
	case "sentinel":
		client = redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "mymaster", SentinelAddrs: nodes, SentinelPassword: key, Password: key, TLSConfig: secured,
		})
	case "cluster":
		client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes, Password: key, TLSConfig: secured})
	default:
		client = redis.NewClient(&redis.Options{Addr: nodes[0], Password: key, TLSConfig: secured})
	}
	if err := client.SAdd(context.Background(), "done", os.Getenv("NAME")).Err(); err != nil {
		log.Fatal(err)
	}
	fmt.Println(client.Publish(context.Background(), "forbidden", "m").Err())
}
