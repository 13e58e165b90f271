// Clients beside etcd's traffic: frequent requests for progress, serializable reads, and ZooKeeper's writes.

package main

import (
	"context"
	"io"
	"log"
	"math/rand/v2"
	"time"

	"github.com/go-zookeeper/zk"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/model"
)

// The pause between two requests of these clients.
const pace = 15 * time.Millisecond

// A read with the option `serializable`, and the revision in its header.
type localRead struct {
	revision int64
	response model.RangeResponse
}

func (r *round) startOwnTraffic() {
	for _, endpoint := range r.endpoints(r.plan.newMembers()) {
		watcher, err := r.clients.NewClient([]string{endpoint})
		need(err, "a client")
		r.watchWithProgress(watcher)
	}

	r.repeat(r.readLocally)

	if r.plan.hasZooKeeper {
		silent := zk.WithLogger(log.New(io.Discard, "", 0))
		session, _, err := zk.Connect([]string{host(0), host(1), host(2)}, 40*time.Second, silent)
		need(err, "ZooKeeper's client")
		// The members' logs tell which of these writes count.
		r.repeat(func() { _, _ = session.Create("/n", nil, zk.FlagSequence, zk.WorldACL(zk.PermAll)) })
	}
}

// repeat calls step until the traffic stops.
func (r *round) repeat(step func()) {
	r.loops.Go(func() {
		for {
			select {
			case <-r.stop:
				return
			case <-time.After(pace):
				step()
			}
		}
	})
}

// watchWithProgress asks for progress while events flow, as Kubernetes does. etcd's clients ask only after a silence.
// The watcher records the responses, so etcd's validation judges them.
func (r *round) watchWithProgress(watcher *client.RecordingClient) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-r.stop
		cancel()
	}()
	r.repeat(func() { _ = watcher.RequestProgress(ctx) })

	const withPrefix, withNotifications, withPrevious = true, true, false
	next := int64(2)
	r.repeat(func() {
		for response := range watcher.Watch(ctx, r.plan.profile.prefix, next, withPrefix, withNotifications, withPrevious) {
			next = max(next, response.CompactRevision+1)
			for _, event := range response.Events {
				next = event.Kv.ModRevision + 1
			}
		}
	})
}

func (r *round) readLocally() {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	member := r.cluster.admins[rand.IntN(len(everyMember))]
	response, err := member.Get(ctx, r.plan.profile.prefix, clientv3.WithPrefix(), clientv3.WithSerializable())
	if err != nil {
		return
	}

	read := localRead{response.Header.Revision, model.RangeResponse{KVs: []model.KeyValue{}, Count: response.Count}}
	for _, pair := range response.Kvs {
		value := model.ValueRevision{Value: model.ToValueOrHash(string(pair.Value)), ModRevision: pair.ModRevision, Version: pair.Version}
		read.response.KVs = append(read.response.KVs, model.KeyValue{Key: string(pair.Key), ValueRevision: value})
	}
	r.localReads = append(r.localReads, read)
}
