// The three members: their files and processes, and the requests that faults need.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

// A member that a majority can reach must serve within this time, also on a busy machine.
const patience = time.Minute

const etcdPort = "2379"

var everyMember = []int{0, 1, 2}

func name(member int) string { return fmt.Sprintf("m%d", member+1) }

type cluster struct {
	network   network
	isSecure  bool
	random    *rand.Rand
	programs  [3]string
	processes [3]*exec.Cmd
	// A client of each member, as root. These record nothing.
	admins [3]*clientv3.Client
}

func startCluster(p plan, server, oldServer string) *cluster {
	c := &cluster{network: newNetwork(), isSecure: p.isSecure, random: p.random}
	if p.isSecure {
		setUpTLS()
	}

	for _, member := range everyMember {
		c.programs[member] = server
		if slices.Contains(p.old, member) {
			c.programs[member] = oldServer
		}
		need(os.WriteFile(name(member)+".toml", []byte(configuration(p, member)), 0o600), "a configuration")
		c.start(member)
		c.admins[member] = connect(c.endpoint(rootUser, member))
	}
	c.awaitService(everyMember...)

	if p.isSecure {
		c.enableUsers()
	}
	return c
}

func configuration(p plan, member int) string {
	lines := []string{
		"ensemble = 'robustness'",
		fmt.Sprintf("member = '%s'", name(member)),
		fmt.Sprintf("data = '%s'", name(member)),
		"etcd.watch_progress_interval = '100ms'",
		"membership.auto_join = true",
		"membership.replace_after = '2s'",
	}
	if p.isSecure {
		lines = append(lines, tlsSettings(member)...)
	} else {
		lines = append(lines, "admin.anonymous_role = 'operator'")
	}
	if p.hasSmallLog {
		lines = append(lines, "etcd.max_request_bytes = '32KiB'", "limits.request_bytes = '64KiB'", "limits.change_bytes = '128KiB'", "limits.entry_bytes = '64KiB'")
	}
	if p.hasSmallLog && member != wholeLogMember {
		lines = append(lines, "limits.segment_bytes = '1536KiB'", "limits.snapshot_log_bytes = '1536KiB'", "limits.catch_up_log_bytes = '0B'")
	}

	for _, other := range everyMember {
		lines = append(lines, "[[members]]", fmt.Sprintf("id = %d", other+1), fmt.Sprintf("name = '%s'", name(other)))
		for _, port := range [][2]string{{"peer", "2380"}, {"etcd", etcdPort}, {"zookeeper", "2181"}, {"admin", "7281"}} {
			lines = append(lines, fmt.Sprintf("%s = '%s:%s'", port[0], host(other), port[1]))
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

// endpoint is the URL at which a client reaches a member. In a secure round, the client is that user there.
func (c *cluster) endpoint(u user, member int) string {
	if c.isSecure {
		return "http://" + u.proxy(member)
	}
	return "http://" + host(member) + ":" + etcdPort
}

func (c *cluster) endpoints(u user, members []int) (urls []string) {
	for _, member := range members {
		urls = append(urls, c.endpoint(u, member))
	}
	return urls
}

// connect makes a client that finds a restarted member at once.
func connect(endpoint string) *clientv3.Client {
	const delay = 50 * time.Millisecond
	quick := grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: delay, Multiplier: 1, MaxDelay: delay}, MinConnectTimeout: 5 * time.Second})
	connected, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{quick}})
	need(err, "a client")
	return connected
}

func (c *cluster) start(members ...int) {
	for _, member := range members {
		log, err := os.OpenFile(name(member)+".log", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		need(err, "a member's log")

		process := c.network.command(member, c.programs[member], "serve", "--config", name(member)+".toml")
		process.Stdout = log
		process.Stderr = log
		// A member would take variables such as CONCLAVE_SEED for settings.
		process.Env = []string{"PATH=" + os.Getenv("PATH")}
		need(errors.Join(process.Start(), log.Close()), "the start of "+name(member))
		c.processes[member] = process
	}
}

func (c *cluster) signal(signal syscall.Signal, members ...int) {
	for _, member := range members {
		need(c.processes[member].Process.Signal(signal), "a signal to "+name(member))
	}
}

// end waits for the end of the members. The round fails if one has ended with an error before.
func (c *cluster) end(signal syscall.Signal, members ...int) {
	c.signal(signal, members...)
	for _, member := range members {
		err := c.processes[member].Wait()
		if c.processes[member].ProcessState.Sys().(syscall.WaitStatus).Signal() != signal {
			must(err, name(member)+" has ended")
		}
	}
}

// wait sleeps for a random time.
func (c *cluster) wait(fromMilliseconds, toMilliseconds int) {
	time.Sleep(time.Duration(fromMilliseconds+c.random.IntN(toMilliseconds-fromMilliseconds)) * time.Millisecond)
}

// retry repeats a request until it succeeds, or the patience ends.
func retry(request func(context.Context) error) error {
	deadline := time.Now().Add(patience)
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		err := request(ctx)
		cancel()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// awaitService waits until each of the members answers a linearizable read.
func (c *cluster) awaitService(members ...int) {
	for _, member := range members {
		must(retry(func(ctx context.Context) error {
			_, err := c.admins[member].Get(ctx, "none")
			return err
		}), name(member)+" does not serve")
	}
}

func (c *cluster) status(member int) (status *clientv3.StatusResponse) {
	must(retry(func(ctx context.Context) (err error) {
		status, err = c.admins[member].Status(ctx, c.endpoint(rootUser, member))
		return err
	}), name(member)+" tells no status")
	return status
}

func (c *cluster) leader() (leader int) {
	leads := func(member int) bool {
		status := c.status(member)
		return status.Leader == status.Header.MemberId
	}
	must(retry(func(context.Context) error {
		if leader = slices.IndexFunc(everyMember, leads); leader < 0 {
			return errors.New("no member leads")
		}
		return nil
	}), "the leader")
	return leader
}

func (c *cluster) makeLeader(member int) {
	must(retry(func(ctx context.Context) error {
		_, err := c.admins[c.leader()].MoveLeader(ctx, c.status(member).Header.MemberId)
		return err
	}), name(member)+" cannot become the leader")
}

// compareHashes fails the round unless all members have the same keys at this revision.
func (c *cluster) compareHashes(revision int64) {
	c.awaitService(everyMember...)
	hashes := map[uint32][]string{}
	for _, member := range everyMember {
		must(retry(func(ctx context.Context) error {
			response, err := c.admins[member].HashKV(ctx, c.endpoint(rootUser, member), revision)
			if err == nil {
				hashes[response.Hash] = append(hashes[response.Hash], name(member))
			}
			return err
		}), name(member)+" tells no hash")
	}
	if len(hashes) != 1 {
		fail("the members' hashes differ: %v", hashes)
	}
}
