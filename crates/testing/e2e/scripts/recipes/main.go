// What comes with the Go client beside its concurrency package, unmodified: the recipes (barriers, queues, a lock for readers
// and writers), the wrappers (namespace, ordering, leasing, mirror) and naming (endpoints and the resolver of gRPC):
// recipes HOST:PORT HOST:PORT HOST:PORT
//
// Everything is done once for each member, and whoever takes part has a client of another member. Prints "through HOST:PORT"
// after each, and "all well" at last. What is not as it should be ends it at once, with its name on standard error.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"google.golang.org/grpc"
)

const (
	// Seconds that a session lives without its client: longer than the whole program takes.
	sessionSeconds = 120
	// Nothing takes longer than this when all is well.
	patience = 60 * time.Second
	// A pause before something is looked at again.
	pause = 20 * time.Millisecond
)

// broken tells what is not as it should be, and ends.
func broken(format string, values ...interface{}) {
	fmt.Fprintf(os.Stderr, "broken: "+format+"\n", values...)
	os.Exit(1)
}

func must(err error, what string) {
	if err != nil {
		broken("%s: %v", what, err)
	}
}

func expect(what string, found, wanted interface{}) {
	if fmt.Sprint(found) != fmt.Sprint(wanted) {
		broken("%s: %q instead of %q", what, fmt.Sprint(found), fmt.Sprint(wanted))
	}
}

func connect(endpoints ...string) *clientv3.Client {
	blocking := []grpc.DialOption{grpc.WithBlock()}
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: patience, DialOptions: blocking})
	must(err, "connecting")
	return client
}

// A party has a client of one member, a session, and tells when a watch of it has begun: whoever waits, waits by a watch.
type party struct {
	*clientv3.Client
	endpoint string
	session  *concurrency.Session
	watching chan struct{}
}

// A telling watcher is the client's own, and tells that a watch has begun.
type telling struct {
	clientv3.Watcher
	watching chan struct{}
}

func (watcher telling) Watch(ctx context.Context, key string, options ...clientv3.OpOption) clientv3.WatchChan {
	events := watcher.Watcher.Watch(ctx, key, options...)
	select {
	case watcher.watching <- struct{}{}:
	default:
	}
	return events
}

func join(endpoint string) *party {
	client, watching := connect(endpoint), make(chan struct{}, 1)
	client.Watcher = telling{client.Watcher, watching}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(sessionSeconds))
	must(err, "a session")
	return &party{client, endpoint, session, watching}
}

func (party *party) leave() {
	must(party.session.Close(), "closing a session")
	must(party.Close(), "closing a client")
}

// An attempt is something that may have to wait for others.
type attempt struct {
	what string
	by   *party
	done chan error
}

func try(what string, by *party, work func() error) attempt {
	select {
	case <-by.watching:
	default:
	}
	done := make(chan error, 1)
	go func() { done <- work() }()
	return attempt{what, by, done}
}

// waits makes sure that the attempt has come to where it waits, and is still there.
func (attempt attempt) waits() {
	select {
	case <-attempt.by.watching:
	case err := <-attempt.done:
		broken("%s did not wait: %v", attempt.what, err)
	case <-time.After(patience):
		broken("%s does not even wait", attempt.what)
	}
	attempt.stillWaits()
}

func (attempt attempt) stillWaits() {
	select {
	case err := <-attempt.done:
		broken("%s waited no longer: %v", attempt.what, err)
	default:
	}
}

func (attempt attempt) succeeds() {
	select {
	case err := <-attempt.done:
		must(err, attempt.what)
	case <-time.After(patience):
		broken("%s waits for ever", attempt.what)
	}
}

// valueOf is what stands at a key, and "nothing" if nothing does.
func valueOf(ctx context.Context, kv clientv3.KV, key string, options ...clientv3.OpOption) string {
	answer, err := kv.Get(ctx, key, options...)
	must(err, "reading "+key)
	if len(answer.Kvs) == 0 {
		return "nothing"
	}
	return string(answer.Kvs[0].Value)
}

func main() {
	endpoints := os.Args[1:]
	for first, endpoint := range endpoints {
		var parties []*party
		for number := range endpoints {
			parties = append(parties, join(endpoints[(first+number)%len(endpoints)]))
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		root := fmt.Sprintf("through/%d/", first)
		barriers(root, parties)
		queues(root, parties)
		readersAndWriters(root, parties)
		apart(ctx, root, parties)
		inOrder(ctx, root, parties[0], connect(endpoints...))
		leased(ctx, root, parties)
		mirrored(ctx, root, parties)
		named(ctx, root, parties)
		cancel()
		for _, party := range parties {
			party.leave()
		}
		fmt.Println("through " + endpoint)
	}
	fmt.Println("all well")
}
