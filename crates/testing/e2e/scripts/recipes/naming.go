package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/naming/endpoints"
	"go.etcd.io/etcd/clientv3/naming/resolver"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
	"google.golang.org/grpc"
)

// named: a service whose places are entered at one member, followed at another, and called by gRPC through a third. The
// service is the ensemble itself: its answers name the member that gave them.
func named(ctx context.Context, root string, parties []*party) {
	// Such a name comes where HTTP/2 wants a host, since the service is called by it.
	service := "services/" + strings.Split(root, "/")[1]
	manager := func(party *party) endpoints.Manager {
		made, err := endpoints.NewManager(party.Client, service)
		must(err, "a manager of endpoints")
		return made
	}
	entering, following := manager(parties[0]), manager(parties[1])
	changes, err := following.NewWatchChannel(ctx)
	must(err, "following endpoints")
	place := func(number int) string { return fmt.Sprintf("%s/%d", service, number) }
	granted, err := parties[0].Grant(ctx, sessionSeconds)
	must(err, "a lease")
	for number, party := range parties {
		endpoint := endpoints.Endpoint{Addr: party.endpoint, Metadata: number}
		must(entering.AddEndpoint(ctx, place(number), endpoint, clientv3.WithLease(granted.ID)), "adding an endpoint")
		followed(changes, "0 "+place(number)+" "+party.endpoint)
	}
	expectListed(ctx, following, len(parties))

	builder, err := resolver.NewBuilder(parties[2].Client)
	must(err, "a resolver")
	connection, err := grpc.DialContext(ctx, "etcd:///"+service, grpc.WithResolvers(builder), grpc.WithInsecure(),
		grpc.WithBlock(), grpc.WithDefaultServiceConfig(`{"loadBalancingPolicy":"round_robin"}`))
	must(err, "dialling by name")
	defer connection.Close()
	answering(ctx, connection, "all members", func(members map[uint64]bool) bool { return len(members) == len(parties) })

	deletions := []*endpoints.UpdateWithOpts{endpoints.NewDeleteUpdateOpts(place(1)), endpoints.NewDeleteUpdateOpts(place(2))}
	must(entering.Update(ctx, deletions), "deleting endpoints")
	followed(changes, "1 "+place(1)+" 1 "+place(2))
	expectListed(ctx, following, 1)
	answering(ctx, connection, "one member", func(members map[uint64]bool) bool { return len(members) == 1 })
	_, err = parties[0].Revoke(ctx, granted.ID)
	must(err, "revoking")
	followed(changes, "1 "+place(0))
	expectListed(ctx, following, 0)
}

func expectListed(ctx context.Context, manager endpoints.Manager, wanted int) {
	listed, err := manager.List(ctx)
	must(err, "listing endpoints")
	expect("endpoints listed", len(listed), wanted)
}

// followed makes sure that the next change told is this one.
func followed(changes endpoints.WatchChannel, wanted string) {
	select {
	case updates := <-changes:
		told := ""
		for _, update := range updates {
			told += fmt.Sprintf(" %d %s", update.Op, update.Key)
			if update.Op == endpoints.Add {
				told += " " + update.Endpoint.Addr
			}
		}
		expect("a change of endpoints", told, " "+wanted)
	case <-time.After(patience):
		broken("the change of endpoints %s was not told", wanted)
	}
}

// answering calls by name, in rounds, until those who answer in one round are as wanted. A call may still be on its way to
// who was just taken from the list, and fail.
func answering(ctx context.Context, connection *grpc.ClientConn, what string, wanted func(map[uint64]bool) bool) {
	for {
		members := map[uint64]bool{}
		for call := 0; call < 9; call++ {
			answer, err := pb.NewKVClient(connection).Range(ctx, &pb.RangeRequest{Key: []byte("any")})
			if ctx.Err() != nil {
				broken("%s: who is called by name was not right in time: %v", what, err)
			}
			if err == nil {
				members[answer.Header.MemberId] = true
			}
		}
		if wanted(members) {
			return
		}
		time.Sleep(pause)
	}
}
