// A worker of a sharded job. The numbered rules are those of docs/placement.md.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path"
	"strings"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
)

type assignment struct {
	Role  string `json:"role"`
	Epoch int64  `json:"epoch"`
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: worker HOST:PORT[,HOST:PORT...] GROUP NAME ZONE")
	}
	const ttl, validFor = 10, 9 * time.Second
	ctx, prefix, name := context.Background(), "/conclave/placement/"+os.Args[2]+"/", os.Args[3]
	stopping, _ := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	// Rule 5: the process ends before its lease can.
	watchdog := time.AfterFunc(validFor, func() { log.Fatalf("no member has renewed the lease of %s", name) })
	client := must(etcd.New(etcd.Config{Endpoints: strings.Split(os.Args[1], ",")}))
	lease := must(client.Grant(ctx, ttl)).ID
	go func() {
		for sent := time.Now(); stopping.Err() == nil; sent = <-time.After(validFor / 3) {
			if _, err := client.KeepAliveOnce(ctx, lease); err == nil {
				watchdog.Reset(validFor - time.Since(sent))
			}
		}
	}()
	key, value := prefix+"workers/"+name, must(json.Marshal(map[string]string{"zone": os.Args[4]}))
	isFree := etcd.Compare(etcd.CreateRevision(key), "=", 0) // Rule 1
	registered := must(client.Txn(ctx).If(isFree).Then(etcd.OpPut(key, string(value), etcd.WithLease(lease))).Commit())
	if !registered.Succeeded {
		log.Fatalf("the name %s is in use; after a crash it is free within %d s", name, ttl)
	}
	assignments, reported := prefix+"assignments/"+name+"/", map[string]int64{}
	for stopping.Err() == nil && must(client.Get(ctx, key)).Count > 0 {
		listed := must(client.Get(ctx, assignments, etcd.WithPrefix(), etcd.WithMinModRev(registered.Header.Revision))) // Rule 2
		for _, item := range listed.Kvs {
			shard, assigned := path.Base(string(item.Key)), assignment{}
			must(0, json.Unmarshal(item.Value, &assigned))
			if reported[shard] != item.ModRevision { // Rule 3. No work is under way during a report.
				unchanged := etcd.Compare(etcd.ModRevision(string(item.Key)), "=", item.ModRevision)
				report := etcd.OpPut(prefix+"reports/"+name+"/"+shard, string(must(json.Marshal(assigned))))
				if reply, err := client.Txn(ctx).If(unchanged).Then(report).Commit(); err == nil && reply.Succeeded {
					reported[shard] = item.ModRevision
				}
			}
			if reported[shard] == item.ModRevision && assigned.Role == "primary" { // Rule 4
				fmt.Println(name, "works on", shard, "in epoch", assigned.Epoch) // One piece of the job goes here.
			}
		}
		pause, cancel := context.WithTimeout(stopping, time.Second)
		<-client.Watch(pause, assignments, etcd.WithPrefix(), etcd.WithRev(listed.Header.Revision+1))
		cancel()
	}
	log.Printf("%s stops: it got a signal, or its key has ended", name)
	must(client.Revoke(ctx, lease)) // The work has stopped, so other workers need not wait for the TTL.
}
