package main

import (
	"context"
	"fmt"
	"strconv"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/clientv3/leasing"
	"go.etcd.io/etcd/clientv3/mirror"
	"go.etcd.io/etcd/clientv3/namespace"
	"go.etcd.io/etcd/clientv3/ordering"
)

const (
	// Rounds of writing and reading in order.
	rounds = 20
	// Keys that are mirrored: more than two of the mirror's reads, and what one transaction writes of them.
	mirroredKeys, atOnce = 2500, 100
)

// apart: a client in a namespace sees its keys without their beginning, and nothing else.
func apart(ctx context.Context, root string, parties []*party) {
	plain, prefix := parties[1], root+"apart/"
	client := connect(parties[0].endpoint)
	defer client.Close()
	client.KV = namespace.NewKV(client.KV, prefix)
	client.Watcher = namespace.NewWatcher(client.Watcher, prefix)
	client.Lease = namespace.NewLease(client.Lease, prefix)

	events := client.Watch(ctx, "", clientv3.WithFromKey(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	if first := <-events; !first.Created {
		broken("the watch in a namespace was not created: %v", first.Err())
	}
	_, err := plain.Put(ctx, root+"apart", "outside")
	must(err, "writing outside")
	granted, err := client.Grant(ctx, sessionSeconds)
	must(err, "a lease")
	_, err = client.Put(ctx, "a", "1", clientv3.WithLease(granted.ID))
	must(err, "writing")
	_, err = plain.Put(ctx, prefix+"b", "2")
	must(err, "writing from outside")
	expect("a key from outside", valueOf(ctx, plain, prefix+"a"), "1")
	answer, err := client.Get(ctx, "\x00", clientv3.WithFromKey())
	must(err, "reading all")
	expect("all keys of a namespace", fmt.Sprintf("%s %s %d", answer.Kvs[0].Key, answer.Kvs[1].Key, answer.Count), "a b 2")
	left, err := client.TimeToLive(ctx, granted.ID, clientv3.WithAttachedKeys())
	must(err, "the keys of a lease")
	expect("the keys of a lease", fmt.Sprintf("%s", left.Keys), "[a]")
	changed, err := client.Txn(ctx).
		If(clientv3.Compare(clientv3.Value("a"), "=", "1"), clientv3.Compare(clientv3.CreateRevision("c"), "=", 0)).
		Then(clientv3.OpPut("c", "3"), clientv3.OpDelete("b", clientv3.WithPrevKV())).Commit()
	must(err, "a transaction")
	deleted := changed.Responses[1].GetResponseDeleteRange().PrevKvs
	expect("what a transaction deleted", fmt.Sprintf("%s %s", deleted[0].Key, deleted[0].Value), "b 2")

	var told []string
	for len(told) < 4 {
		response, open := <-events
		if !open || response.Err() != nil {
			broken("the watch in a namespace ended: %v", response.Err())
		}
		for _, event := range response.Events {
			told = append(told, fmt.Sprintf("%s %s", event.Type, event.Kv.Key))
		}
	}
	expect("what was told", told, "[PUT a PUT b PUT c DELETE b]")

	session, err := concurrency.NewSession(client)
	must(err, "a session in a namespace")
	mutex := concurrency.NewMutex(session, "lock")
	must(mutex.Lock(ctx), "a lock in a namespace")
	expect("the lock from outside", valueOf(ctx, plain, prefix+mutex.Key()), "")
	must(mutex.Unlock(ctx), "unlocking")
	must(session.Close(), "closing a session")
	_, err = client.Revoke(ctx, granted.ID)
	must(err, "revoking")
	expect("a key whose lease ended", valueOf(ctx, plain, prefix+"a"), "nothing")
}

// inOrder: who asks all members in turn, and none of them for the newest, is never shown what is older than he has seen.
func inOrder(ctx context.Context, root string, writer *party, all *clientv3.Client) {
	defer all.Close()
	// A member that is behind is passed over: the next request goes to another.
	again := func(clientv3.Op, clientv3.OpResponse, int64) error { return ctx.Err() }
	ordered, key := ordering.NewKV(all.KV, again), root+"ordered"
	for number := 1; number <= rounds; number++ {
		_, err := writer.Put(ctx, key, strconv.Itoa(number))
		must(err, "writing")
		expect("the newest", valueOf(ctx, ordered, key), number)
		for range all.Endpoints() {
			expect("the newest seen", valueOf(ctx, ordered, key, clientv3.WithSerializable()), number)
			answer, err := ordered.Txn(ctx).Then(clientv3.OpGet(key, clientv3.WithSerializable())).Commit()
			must(err, "a transaction")
			expect("the newest seen", string(answer.Responses[0].GetResponseRange().Kvs[0].Value), number)
		}
	}
	strict := ordering.NewKV(all.KV, ordering.NewOrderViolationSwitchEndpointClosure(all))
	expect("the newest", valueOf(ctx, strict, key), rounds)
}

// leased: two keep what they read, and each gives up a key that the other writes.
func leased(ctx context.Context, root string, parties []*party) {
	plain, prefix, key := parties[2], root+"leasing/", root+"leased"
	one, closeOne, err := leasing.NewKV(connect(parties[0].endpoint), prefix)
	must(err, "a leasing client")
	defer closeOne()
	two, closeTwo, err := leasing.NewKV(connect(parties[1].endpoint), prefix)
	must(err, "a leasing client")
	defer closeTwo()
	_, err = plain.Put(ctx, key, "0")
	must(err, "writing")
	for round := 1; round <= 3; round++ {
		expect("what is read", valueOf(ctx, one, key), 2*round-2)
		// Whoever gave a key up does not ask for it again at once.
		if round == 1 && valueOf(ctx, plain, prefix+key) == "nothing" {
			broken("whoever reads by leasing owns nothing")
		}
		expect("what is read again", valueOf(ctx, one, key), 2*round-2)
		_, err = one.Put(ctx, key, strconv.Itoa(2*round-1))
		must(err, "the owner's writing")
		expect("what the owner wrote", valueOf(ctx, one, key), 2*round-1)
		expect("what the owner wrote", valueOf(ctx, two, key), 2*round-1)
		// The other's write asks the owner to give the key up, and waits until he did.
		_, err = two.Put(ctx, key, strconv.Itoa(2*round))
		must(err, "the other's writing")
		expect("what the other wrote", valueOf(ctx, two, key), 2*round)
		expect("what the other wrote", valueOf(ctx, plain, key), 2*round)
	}
	answer, err := two.Txn(ctx).If(clientv3.Compare(clientv3.Value(key), "=", "6")).
		Then(clientv3.OpPut(key, "7")).Else(clientv3.OpPut(key, "never")).Commit()
	must(err, "a transaction")
	expect("whether it succeeded", answer.Succeeded, true)
	expect("what it wrote", valueOf(ctx, one, key), 7)
	_, err = two.Delete(ctx, key)
	must(err, "the other's deleting")
	expect("what was deleted", valueOf(ctx, one, key), "nothing")
}

// mirrored: what is there, page by page, and then every change, come to the same as the original.
func mirrored(ctx context.Context, root string, parties []*party) {
	source, writer, prefix := parties[0], parties[1], root+"mirrored/"
	key := func(number int) string { return fmt.Sprintf("%s%06d", prefix, number) }
	for first := 0; first < mirroredKeys; first += atOnce {
		var puts []clientv3.Op
		for number := first; number < first+atOnce; number++ {
			puts = append(puts, clientv3.OpPut(key(number), strconv.Itoa(number)))
		}
		_, err := writer.Txn(ctx).Then(puts...).Commit()
		must(err, "writing")
	}
	copied, syncer := map[string]string{}, mirror.NewSyncer(source.Client, prefix, 0)
	pages, failed := syncer.SyncBase(ctx)
	for page := range pages {
		for _, kv := range page.Kvs {
			copied[string(kv.Key)] = string(kv.Value)
		}
	}
	must(<-failed, "mirroring")
	expect("the keys that were mirrored", len(copied), mirroredKeys)

	updates := syncer.SyncUpdates(ctx)
	_, err := writer.Delete(ctx, key(100), clientv3.WithRange(key(200)))
	must(err, "deleting")
	_, err = writer.Put(ctx, key(150), "again")
	must(err, "writing")
	last, err := writer.Put(ctx, key(mirroredKeys), "last")
	must(err, "writing")
	for seen := int64(0); seen < last.Header.Revision; {
		response, open := <-updates
		if !open || response.Err() != nil {
			broken("the mirror's watch ended: %v", response.Err())
		}
		for _, event := range response.Events {
			seen = event.Kv.ModRevision
			if event.Type == clientv3.EventTypeDelete {
				delete(copied, string(event.Kv.Key))
			} else {
				copied[string(event.Kv.Key)] = string(event.Kv.Value)
			}
		}
	}
	answer, err := writer.Get(ctx, prefix, clientv3.WithPrefix())
	must(err, "reading the original")
	expect("the keys of the copy", len(copied), len(answer.Kvs))
	for _, kv := range answer.Kvs {
		expect("the copy of "+string(kv.Key), copied[string(kv.Key)], string(kv.Value))
	}
}
