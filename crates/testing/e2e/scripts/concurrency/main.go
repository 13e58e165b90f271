// The Go client's concurrency package (sessions, mutexes, elections, transactional memory) against an ensemble whose leaders
// are killed: concurrency HOST:PORT HOST:PORT ...
//
// Prints "quiet" once everything worked in quiet, then "held N", "won N" and "moved N" for every lock taken, election won
// and sum moved. A line on standard input ends it; "all well" is the last line if no promise was broken. A broken one ends it
// at once, with its name on standard error.
package main

import (
	"bufio"
	"context"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// Seconds that a session lives without its client: far longer than a failover takes.
	sessionSeconds = 15
	// Clients of each kind, so that there is always somebody who waits.
	lockers, candidates, movers = 3, 2, 2
	// Accounts between which sums are moved, and what all of them hold together.
	accounts, total = 5, 500
	// Nothing takes longer than this when all is well.
	patience = 60 * time.Second
	// A pause before something is tried again that a failover got in the way of.
	pause = 20 * time.Millisecond
	// Written under the lock only, one more each time.
	guardedKey = "go/guarded"
)

var (
	endpoints []string
	printing  sync.Mutex
)

func say(format string, values ...interface{}) {
	printing.Lock()
	defer printing.Unlock()
	fmt.Printf(format+"\n", values...)
}

// broken tells that a promise was broken, and ends.
func broken(format string, values ...interface{}) {
	fmt.Fprintf(os.Stderr, "broken: "+format+"\n", values...)
	os.Exit(1)
}

func must(err error, what string) {
	if err != nil {
		broken("%s: %v", what, err)
	}
}

func expect(found, wanted string) {
	if found != wanted {
		broken("%q instead of %q", found, wanted)
	}
}

func connect() *clientv3.Client {
	blocking := []grpc.DialOption{grpc.WithBlock()}
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: patience, DialOptions: blocking})
	must(err, "connecting")
	return client
}

func begin(client *clientv3.Client) *concurrency.Session {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(sessionSeconds))
	must(err, "a session")
	return session
}

// again tells whether to try again after an error: one that a killed member leaves its clients with. Whether the attempt did
// anything is not known then. Any other error, and the end of a session whose client lives, is a broken promise.
func again(ctx context.Context, session *concurrency.Session, err error, what string) bool {
	if session != nil {
		select {
		case <-session.Done():
			broken("%s: session %x ended while its client lived", what, session.Lease())
		default:
		}
	}
	if err == nil || ctx.Err() != nil {
		return false
	}
	code := status.Code(err)
	if known, is := err.(rpctypes.EtcdError); is {
		code = known.Code()
	}
	if code != codes.Unavailable && code != codes.DeadlineExceeded {
		broken("%s: %v", what, err)
	}
	time.Sleep(pause)
	return true
}

// tokenOf is the fencing token of whoever holds this key: the revision that created it.
func tokenOf(ctx context.Context, client *clientv3.Client, key string) int64 {
	answer, err := client.Get(ctx, key)
	must(err, "reading a lock's key")
	if len(answer.Kvs) != 1 {
		broken("%s is not there while its holder lives", key)
	}
	return answer.Kvs[0].CreateRevision
}

// inQuiet tries each recipe once, with nobody killed.
func inQuiet() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client := connect()
	defer client.Close()
	one, two := begin(client), begin(client)

	first, second := concurrency.NewMutex(one, "quiet/lock"), concurrency.NewMutex(two, "quiet/lock")
	must(first.Lock(ctx), "the first lock")
	old, token := first.IsOwner(), tokenOf(ctx, client, first.Key())
	taken := make(chan error, 1)
	go func() { taken <- second.Lock(ctx) }()
	must(first.Unlock(ctx), "unlocking")
	must(<-taken, "the second lock")
	if later := tokenOf(ctx, client, second.Key()); later <= token {
		broken("the token went from %d to %d", token, later)
	}
	for _, held := range []struct {
		by      clientv3.Cmp
		current bool
	}{{old, false}, {second.IsOwner(), true}} {
		answer, err := client.Txn(ctx).If(held.by).Then(clientv3.OpPut("quiet/guarded", "")).Commit()
		must(err, "a guarded write")
		if answer.Succeeded != held.current {
			broken("a guarded write went through: %v", answer.Succeeded)
		}
	}
	must(second.Unlock(ctx), "unlocking")

	leader, rival := concurrency.NewElection(one, "quiet/election"), concurrency.NewElection(two, "quiet/election")
	must(leader.Campaign(ctx, "one"), "the first campaign")
	seen := rival.Observe(ctx)
	expect(string((<-seen).Kvs[0].Value), "one")
	must(leader.Proclaim(ctx, "one again"), "proclaiming")
	expect(string((<-seen).Kvs[0].Value), "one again")
	won := make(chan error, 1)
	go func() { won <- rival.Campaign(ctx, "two") }()
	must(leader.Resign(ctx), "resigning")
	must(<-won, "the second campaign")
	expect(string((<-seen).Kvs[0].Value), "two")
	if err := leader.Proclaim(ctx, "late"); err != concurrency.ErrElectionNotLeader {
		broken("whoever resigned proclaimed: %v", err)
	}
	must(one.Close(), "closing a session")
	must(two.Close(), "closing a session")
}

// One lock, taken in turns. Who holds it adds one to a number that is read before and written after: twice held is once lost.
func takeTurns(ctx context.Context, me int64, holder, held *int64) {
	client := connect()
	session := begin(client)
	mutex := concurrency.NewMutex(session, "go/lock")
	last := int64(0)
	for ctx.Err() == nil {
		if err := mutex.Lock(ctx); err != nil {
			again(ctx, session, err, "locking")
			continue
		}
		if other := atomic.SwapInt64(holder, me); other != 0 {
			broken("%d and %d hold the lock", other, me)
		}
		token := addOne(client, session, mutex)
		if token <= last {
			broken("the token went from %d to %d", last, token)
		}
		last = token
		count := atomic.AddInt64(held, 1)
		atomic.StoreInt64(holder, 0)
		for again(context.Background(), session, mutex.Unlock(context.Background()), "unlocking") {
		}
		say("held %d", count)
	}
}

// addOne adds one to the guarded number, whatever happens meanwhile, and returns the lock's token.
func addOne(client *clientv3.Client, session *concurrency.Session, mutex *concurrency.Mutex) int64 {
	ctx := context.Background()
	target := int64(-1)
	for {
		answer, err := client.Txn(ctx).Then(clientv3.OpGet(guardedKey), clientv3.OpGet(mutex.Key())).Commit()
		if again(ctx, session, err, "reading under the lock") {
			continue
		}
		number := int64(0)
		if kvs := answer.Responses[0].GetResponseRange().Kvs; len(kvs) == 1 {
			number, err = strconv.ParseInt(string(kvs[0].Value), 10, 64)
			must(err, "a number")
		}
		if target < 0 {
			target = number + 1
		}
		if number == target {
			return answer.Responses[1].GetResponseRange().Kvs[0].CreateRevision
		}
		if number != target-1 {
			broken("somebody else wrote %d under the lock, after %d", number, target-1)
		}
		put := clientv3.OpPut(guardedKey, strconv.FormatInt(target, 10))
		written, err := client.Txn(ctx).If(mutex.IsOwner()).Then(put).Commit()
		if !again(ctx, session, err, "writing under the lock") && !written.Succeeded {
			broken("the holder of the lock was taken for a stale one")
		}
	}
}

// One office. Who has it proclaims and resigns; nobody else may have it meanwhile, and terms grow.
func runForOffice(ctx context.Context, me int64, office, term, won *int64) {
	client := connect()
	session := begin(client)
	election := concurrency.NewElection(session, "go/election")
	name := strconv.FormatInt(me, 10)
	for ctx.Err() == nil {
		if err := election.Campaign(ctx, name); err != nil {
			again(ctx, session, err, "campaigning")
			continue
		}
		if other := atomic.SwapInt64(office, me); other != 0 {
			broken("%d and %d are elected", other, me)
		}
		// The same term again is that of an elected one whose resignation did not arrive.
		if before := atomic.SwapInt64(term, election.Rev()); before > election.Rev() {
			broken("term %d came after %d", election.Rev(), before)
		}
		answer, err := election.Leader(ctx)
		if !again(ctx, session, err, "asking for the leader") && err == nil {
			expect(string(answer.Kvs[0].Key), election.Key())
		}
		count := atomic.AddInt64(won, 1)
		atomic.StoreInt64(office, 0)
		again(ctx, session, election.Resign(context.Background()), "resigning")
		say("won %d", count)
	}
}

func account(number int) string {
	return fmt.Sprintf("go/account/%d", number)
}

// Sums are moved from one account to another; what all of them hold together stays the same at every moment.
func moveSums(ctx context.Context, seed int64, moved, unknown *int64) {
	client := connect()
	chance := rand.New(rand.NewSource(seed))
	for ctx.Err() == nil {
		from := chance.Intn(accounts)
		to := (from + 1 + chance.Intn(accounts-1)) % accounts
		sum := 0
		_, err := concurrency.NewSTM(client, func(memory concurrency.STM) error {
			balances := make([]int, accounts)
			sum = 0
			for number := range balances {
				balance, err := strconv.Atoi(memory.Get(account(number)))
				if err != nil {
					return err
				}
				balances[number], sum = balance, sum+balance
			}
			count, err := strconv.ParseInt("0"+memory.Get("go/moves"), 10, 64)
			if err != nil {
				return err
			}
			memory.Put(account(from), strconv.Itoa(balances[from]-1))
			memory.Put(account(to), strconv.Itoa(balances[to]+1))
			memory.Put("go/moves", strconv.FormatInt(count+1, 10))
			return nil
		}, concurrency.WithAbortContext(ctx))
		if err != nil {
			atomic.AddInt64(unknown, 1)
			again(ctx, nil, err, "moving a sum")
			continue
		}
		if sum != total {
			broken("the accounts hold %d instead of %d", sum, total)
		}
		say("moved %d", atomic.AddInt64(moved, 1))
	}
}

// The guarded number is watched from its beginning: every step of one must be told. The client resumes by itself.
func watchAll(ctx context.Context, first int64, told *int64) {
	client := connect()
	for answer := range client.Watch(ctx, guardedKey, clientv3.WithRev(first)) {
		if ctx.Err() != nil {
			return
		}
		must(answer.Err(), "watching")
		for _, event := range answer.Events {
			expect(string(event.Kv.Value), strconv.FormatInt(atomic.AddInt64(told, 1), 10))
		}
	}
}

// finally checks what must be true when all have stopped.
func finally(held, moved, unknown int64, told *int64) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client := connect()
	answer, err := client.Get(ctx, guardedKey)
	must(err, "reading in the end")
	expect(string(answer.Kvs[0].Value), strconv.FormatInt(held, 10))
	for atomic.LoadInt64(told) < held {
		if ctx.Err() != nil {
			broken("the watcher was told %d of %d changes", atomic.LoadInt64(told), held)
		}
		time.Sleep(pause)
	}
	answer, err = client.Get(ctx, "go/moves")
	must(err, "reading in the end")
	moves, err := strconv.ParseInt(string(answer.Kvs[0].Value), 10, 64)
	must(err, "a number")
	if moves < moved || moves > moved+unknown {
		broken("%d sums were moved, of %d acknowledged and %d of unknown outcome", moves, moved, unknown)
	}
}

func main() {
	endpoints = os.Args[1:]
	inQuiet()
	client := connect()
	for number := 0; number < accounts; number++ {
		_, err := client.Put(context.Background(), account(number), strconv.Itoa(total/accounts))
		must(err, "an account")
	}
	answer, err := client.Put(context.Background(), "go/begin", "")
	must(err, "the beginning")
	say("quiet")

	ctx, stop := context.WithCancel(context.Background())
	watching, endWatch := context.WithCancel(context.Background())
	var holder, held, office, term, won, moved, unknown, told int64
	var working sync.WaitGroup
	start := func(count int, work func(me int64)) {
		for me := 1; me <= count; me++ {
			working.Add(1)
			go func(me int64) {
				defer working.Done()
				work(me)
			}(int64(me))
		}
	}
	go watchAll(watching, answer.Header.Revision+1, &told)
	start(lockers, func(me int64) { takeTurns(ctx, me, &holder, &held) })
	start(candidates, func(me int64) { runForOffice(ctx, me, &office, &term, &won) })
	start(movers, func(me int64) { moveSums(ctx, me, &moved, &unknown) })
	if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil {
		os.Exit(1)
	}
	stop()
	working.Wait()
	finally(held, moved, unknown, &told)
	endWatch()
	say("all well")
}
