// go-zookeeper, by which Go programs speak to ZooKeeper, against an ensemble whose leaders are killed:
// zookeeper HOST:PORT HOST:PORT ...
//
// Prints "quiet" once everything worked through each member, then "held N" for every lock taken and "seen N" for every change
// that a watch told of. A line on standard input ends it; "all well" is the last line if no promise was broken. A broken one
// ends it at once, with its name on standard error.
package main

import (
	"bufio"
	"fmt"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samuel/go-zookeeper/zk"
)

const (
	// How long a session lives without its client: far longer than a failover takes.
	sessionLife = 15 * time.Second
	// Clients that want the lock, so that there is always somebody who waits.
	lockers = 3
	// Nothing takes longer than this when all is well.
	patience = 60 * time.Second
	// A pause before something is tried again that a failover got in the way of.
	pause = 20 * time.Millisecond
	// Written under the lock only, one more each time.
	guarded = "/go/guarded"
)

var (
	servers  []string
	anybody  = zk.WorldACL(zk.PermAll)
	printing sync.Mutex
	stopped  = make(chan struct{})
)

// silent is a log that nobody reads.
type silent struct{}

func (silent) Printf(string, ...interface{}) {}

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

func expect(what string, found, wanted interface{}) {
	if fmt.Sprint(found) != fmt.Sprint(wanted) {
		broken("%s: %v instead of %v", what, found, wanted)
	}
}

// connect begins a session. That it ends while its client lives is a broken promise.
func connect(servers []string) *zk.Conn {
	connection, events, err := zk.Connect(servers, sessionLife, zk.WithLogger(silent{}))
	must(err, "connecting")
	begun := make(chan struct{})
	go func() {
		first := true
		for event := range events {
			if event.State == zk.StateExpired {
				broken("a session of %s ended while its client lived", event.Server)
			}
			if event.State == zk.StateHasSession && first {
				first = false
				close(begun)
			}
		}
	}()
	select {
	case <-begun:
	case <-time.After(patience):
		broken("no session at %v", servers)
	}
	return connection
}

// told waits for what a watch tells.
func told(what string, events <-chan zk.Event, kind zk.EventType, path string) {
	select {
	case event := <-events:
		must(event.Err, what)
		expect(what, fmt.Sprint(event.Type, " ", event.Path), fmt.Sprint(kind, " ", path))
	case <-time.After(patience):
		broken("%s: nothing was told", what)
	}
}

// inQuiet asks for everything that this library can ask for, of two members.
func inQuiet(server, other string, number int) {
	one, two := connect([]string{server}), connect([]string{other})
	defer two.Close()
	expect("is it well", zk.FLWRuok([]string{server}, patience), []bool{true})
	root := fmt.Sprintf("/go-%d", number)
	create := func(path, data string, flags int32) string {
		made, err := one.Create(path, []byte(data), flags, anybody)
		must(err, "creating "+path)
		return made
	}
	create(root, "one", 0)
	_, err := one.Create(root, nil, 0, anybody)
	expect("creating it twice", err, zk.ErrNodeExists)

	// What the one writes the other sees, once it has caught up.
	_, err = two.Sync(root)
	must(err, "catching up")
	data, stat, changed, err := two.GetW(root)
	must(err, "reading")
	expect("what was written", fmt.Sprint(string(data), " ", stat.Version, " ", stat.DataLength), "one 0 3")
	there, _, appears, err := two.ExistsW(root + "/child")
	must(err, "asking")
	expect("a node that is not there", there, false)
	_, err = one.Set(root, []byte("two"), 7)
	expect("a stale version", err, zk.ErrBadVersion)
	stat, err = one.Set(root, []byte("two"), 0)
	must(err, "writing")
	expect("the version", stat.Version, 1)
	told("a change", changed, zk.EventNodeDataChanged, root)
	// Not before: the library tells who watches children of a change of the data as well.
	_, _, grown, err := two.ChildrenW(root)
	must(err, "listing")
	create(root+"/child", "", 0)
	told("a new node", appears, zk.EventNodeCreated, root+"/child")
	told("a new child", grown, zk.EventNodeChildrenChanged, root)
	expect("deleting a parent", one.Delete(root, -1), zk.ErrNotEmpty)

	fleeting := create(root+"/fleeting", "", zk.FlagEphemeral)
	_, err = one.Create(fleeting+"/below", nil, 0, anybody)
	expect("a child of a fleeting node", err, zk.ErrNoChildrenForEphemerals)
	numbered := create(root+"/numbered-", "", zk.FlagSequence)
	next := create(root+"/numbered-", "", zk.FlagEphemeral|zk.FlagSequence)
	expect("an order", numbered < next, true)
	protected, err := one.CreateProtectedEphemeralSequential(root+"/protected-", nil, anybody)
	must(err, "a protected node")
	children, stat, err := one.Children(root)
	must(err, "listing")
	sort.Strings(children)
	expect("children", stat.NumChildren, len(children))
	expect("the protected one is first", root+"/"+children[0], protected)

	access(one, two, root)
	together(one, root)

	// A session that ends takes along what was fleeting, and nothing else.
	_, _, gone, err := two.ExistsW(fleeting)
	must(err, "asking")
	one.Close()
	told("the end of a session", gone, zk.EventNodeDeleted, fleeting)
	children, _, err = two.Children(root)
	must(err, "listing")
	sort.Strings(children)
	expect("what is left", strings.Join(children, " "), "child "+strings.TrimPrefix(numbered, root+"/"))
}

// access: who is not on the list is refused.
func access(one, two *zk.Conn, root string) {
	private := root + "/private"
	must(one.AddAuth("digest", []byte("alice:secret")), "proving who one is")
	list := zk.DigestACL(zk.PermAll, "alice", "secret")
	_, err := one.Create(private, []byte("hers"), 0, list)
	must(err, "a private node")
	found, stat, err := one.GetACL(private)
	must(err, "the list")
	expect("the list", fmt.Sprint(found, stat.Aversion), fmt.Sprint(list, 0))
	_, err = two.Sync(private)
	must(err, "catching up")
	_, _, err = two.Get(private)
	expect("somebody else", err, zk.ErrNoAuth)
	_, err = one.SetACL(private, anybody, 0)
	must(err, "another list")
	_, err = two.Sync(private)
	must(err, "catching up")
	_, _, err = two.Get(private)
	must(err, "anybody by now")
	must(one.Delete(private, -1), "deleting")
}

// together: all of it or nothing.
func together(one *zk.Conn, root string) {
	path := root + "/together"
	made, err := one.Multi(
		&zk.CheckVersionRequest{Path: root, Version: 1},
		&zk.CreateRequest{Path: path, Data: []byte("a"), Acl: anybody},
		&zk.SetDataRequest{Path: path, Data: []byte("b"), Version: 0},
	)
	must(err, "a transaction")
	expect("its results", fmt.Sprint(made[1].String, " ", made[2].Stat.Version), path+" 1")
	_, err = one.Multi(
		&zk.DeleteRequest{Path: path, Version: 1},
		&zk.CheckVersionRequest{Path: root, Version: 99},
	)
	expect("a transaction that fails", err, zk.ErrBadVersion)
	data, _, err := one.Get(path)
	must(err, "what it left")
	expect("what it left", string(data), "b")
	must(one.Delete(path, 1), "deleting")
}

func ended() bool {
	select {
	case <-stopped:
		return true
	default:
		return false
	}
}

// again tells whether to try again after an error: those that a killed member leaves its clients with. Any other is a
// broken promise.
func again(err error, what string) bool {
	if err == nil {
		return false
	}
	if err != zk.ErrConnectionClosed && err != zk.ErrNoServer && err != zk.ErrSessionMoved {
		broken("%s: %v", what, err)
	}
	time.Sleep(pause)
	return true
}

// leave ends a session, once there is a connection to end it on.
func leave(connection *zk.Conn) {
	deadline := time.Now().Add(patience)
	for connection.State() != zk.StateHasSession {
		if time.Now().After(deadline) {
			broken("no connection came back")
		}
		time.Sleep(pause)
	}
	connection.Close()
}

// One lock, taken in turns. Who holds it adds one to a number that is read before and written after: twice held is once lost.
func takeTurns(me int64, holder, held *int64) {
	for !ended() {
		connection := connect(servers)
		lock := zk.NewLock(connection, "/go/lock", anybody)
		for !ended() {
			// An attempt that meets a lost connection leaves its node behind, and the next would wait for that: so the
			// library does, and only another session helps.
			if again(lock.Lock(), "locking") {
				break
			}
			if other := atomic.SwapInt64(holder, me); other != 0 {
				broken("%d and %d hold the lock", other, me)
			}
			addOne(connection)
			count := atomic.AddInt64(held, 1)
			atomic.StoreInt64(holder, 0)
			say("held %d", count)
			err := lock.Unlock()
			for err != zk.ErrNoNode && again(err, "unlocking") {
				err = lock.Unlock()
			}
			if err == zk.ErrNoNode {
				// Unlocked by an attempt whose answer was lost.
				lock = zk.NewLock(connection, "/go/lock", anybody)
			}
		}
		leave(connection)
	}
}

// addOne adds one to the guarded number, whatever happens meanwhile.
func addOne(connection *zk.Conn) {
	target := int64(-1)
	for {
		// Whoever comes to another member sees what the last holder wrote once that member has caught up.
		if _, err := connection.Sync(guarded); again(err, "catching up under the lock") {
			continue
		}
		data, stat, err := connection.Get(guarded)
		if again(err, "reading under the lock") {
			continue
		}
		number, err := strconv.ParseInt(string(data), 10, 64)
		must(err, "a number")
		if target < 0 {
			target = number + 1
		}
		if number == target {
			return
		}
		expect("what was written under the lock", number, target-1)
		_, err = connection.Set(guarded, []byte(strconv.FormatInt(target, 10)), stat.Version)
		again(err, "writing under the lock")
	}
}

// The guarded number is watched, also across lost connections: what is told grows, and the last of it is told.
func follow(seen *int64) {
	connection := connect(servers)
	for {
		data, _, changed, err := connection.GetW(guarded)
		if again(err, "following") {
			continue
		}
		number, err := strconv.ParseInt(string(data), 10, 64)
		must(err, "a number")
		if before := atomic.SwapInt64(seen, number); number < before {
			broken("%d was seen after %d", number, before)
		}
		say("seen %d", number)
		if event := <-changed; event.Err != nil {
			again(event.Err, "following")
		}
	}
}

func main() {
	servers = os.Args[1:]
	for number, server := range servers {
		inQuiet(server, servers[(number+1)%len(servers)], number)
	}
	connection := connect(servers)
	for _, path := range []string{"/go", guarded} {
		_, err := connection.Create(path, []byte("0"), 0, anybody)
		must(err, "the beginning")
	}
	say("quiet")

	var holder, held, seen int64
	var working sync.WaitGroup
	for me := int64(1); me <= lockers; me++ {
		working.Add(1)
		go func(me int64) {
			defer working.Done()
			takeTurns(me, &holder, &held)
		}(me)
	}
	go follow(&seen)
	if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil {
		os.Exit(1)
	}
	close(stopped)
	working.Wait()
	for deadline := time.Now().Add(patience); atomic.LoadInt64(&seen) < held; time.Sleep(pause) {
		if time.Now().After(deadline) {
			broken("the watches told of %d of %d changes", atomic.LoadInt64(&seen), held)
		}
	}
	expect("changes seen in the end", seen, held)
	say("all well")
}
