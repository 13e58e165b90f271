// The course of a round: traffic under faults, a last write, and then the members' logs.

package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

type round struct {
	plan    plan
	cluster *cluster
	log     *zap.Logger
	// All clients that record their requests, except the collectors.
	clients *client.ClientSet
	// The loops of traffic, which end when stop is closed.
	loops      sync.WaitGroup
	stop       chan struct{}
	localReads []localRead
}

func play(p plan, server, oldServer string) outcome {
	traffic.RequestTimeout = p.requestTimeout
	ids := identity.NewIDProvider()
	begin := time.Now()
	r := &round{plan: p, cluster: startCluster(p, server, oldServer), log: newLog(), clients: client.NewSet(ids, begin), stop: make(chan struct{})}
	must(traffic.CheckEmptyDatabaseAtStart(context.Background(), r.log, r.endpoints(everyMember), r.clients), "the first read")

	collectors := client.NewSet(ids, begin)
	collectUntil := r.collectEvents(collectors)
	r.startEtcdTraffic()
	r.startOwnTraffic()
	r.injectFaults(begin)
	close(r.stop)
	r.loops.Wait()

	final := r.lastWrite()
	reports := r.clients.Reports()
	// After a roll-back, the collectors wait for revisions that may never come.
	if p.control != controlRollBack {
		must(collectUntil(final), "the watches of all keys")
		reports = slices.Concat(reports, collectors.Reports())
	}
	r.cluster.compareHashes(final)
	r.cluster.end(syscall.SIGKILL, everyMember...)

	persisted, foreign := asRequests(r.cluster.changesOnDisk(final), reports)
	recorded := history{reports: reports, persisted: persisted, hasUniqueRevisions: p.profile.traffic.ExpectUniqueRevision()}
	return outcome{history: recorded, foreign: foreign, localReads: r.localReads, log: r.log}
}

func newLog() *zap.Logger {
	config := zap.NewDevelopmentConfig()
	config.OutputPaths = []string{"validation.log"}
	config.DisableStacktrace = true
	log, err := config.Build()
	need(err, "the log")
	return log
}

// The endpoints of these members for ordinary clients.
func (r *round) endpoints(members []int) []string {
	return r.cluster.endpoints(applicationUser, members)
}

// collectEvents watches all keys on each new member. The returned function waits until all have shown a revision.
func (r *round) collectEvents(collectors *client.ClientSet) func(revision int64) error {
	final := make(chan int64, 1)
	collected := make(chan error, 1)
	go func() {
		collected <- client.CollectClusterWatchEvents(context.Background(), client.CollectClusterWatchEventsParam{
			Lg: r.log, Endpoints: r.endpoints(r.plan.newMembers()), MaxRevisionChan: final, ClientSet: collectors,
		})
	}()

	return func(revision int64) error {
		final <- revision
		select {
		case err := <-collected:
			return err
		case <-time.After(patience):
			return fmt.Errorf("one has not shown revision %d after %v", revision, patience)
		}
	}
}

func (r *round) startEtcdTraffic() {
	ctx := context.Background()
	profile := r.plan.profile
	limiter := rate.NewLimiter(rate.Limit(profile.load.MaximalQPS), profile.load.BurstableQPS)
	keys := traffic.NewKeyStore(10, "key")
	objects := traffic.NewKubernetesStorage()
	watched := r.endpoints(r.plan.newMembers())

	written := r.endpoints(everyMember)
	if profile.writersWatch {
		written = watched
	}
	writes := traffic.RunTrafficLoopParam{
		QPSLimiter: limiter, IDs: r.clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(), KeyStore: keys, Storage: objects,
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.load.MaxNonUniqueRequestConcurrency), Finish: r.stop,
	}
	need(traffic.SimulateKeyValueTraffic(ctx, &r.loops, &profile.load, written, r.clients, profile.traffic, writes), "the writers")

	watches := traffic.RunWatchLoopParam{Config: traffic.WatchDefault, QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: r.stop, Logger: r.log}
	need(traffic.SimulateWatchTraffic(ctx, &r.loops, &traffic.WatchDefault, watched, r.clients, profile.traffic, watches), "the watchers")

	if r.plan.compacts {
		compactions := traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: r.stop}
		asRoot := r.cluster.endpoints(rootUser, r.plan.newMembers())
		need(traffic.SimulateCompactionTraffic(ctx, &r.loops, &traffic.CompactionDefault, asRoot, r.clients, explained{profile.traffic}, compactions), "the compactions")
	}
}

// explained gives a verdict in place of a panic.
type explained struct{ traffic.Traffic }

func (e explained) RunCompactLoop(ctx context.Context, c *client.RecordingClient, parameters traffic.RunCompactLoopParam) {
	defer func() {
		if cause := recover(); cause != nil {
			fail("etcd's loop of compactions panics, as it does if the revision in Status goes back: %v", cause)
		}
	}()
	e.Traffic.RunCompactLoop(ctx, c, parameters)
}

func (r *round) injectFaults(begin time.Time) {
	c := r.cluster
	for _, fault := range r.plan.faults {
		c.wait(700, 1300)
		leader := c.leader()
		r.log.Info("fault", zap.String("name", fault.name), zap.String("leader", name(leader)), zap.Duration("at", time.Since(begin)))

		step := 1 + c.random.IntN(2)
		fault.inject(c, roles{leader: leader, one: (leader + step) % 3, other: (leader + 3 - step) % 3})
		c.awaitService(everyMember...)
	}
	c.wait(1000, 1500)
}

// lastWrite returns the final revision. The validation needs a history that ends with a successful write.
func (r *round) lastWrite() (revision int64) {
	// etcd's own suite leaves this time to the requests that their clients have given up.
	time.Sleep(time.Second)

	writer, err := r.clients.NewClient(r.endpoints(everyMember))
	need(err, "a client")
	must(retry(func(ctx context.Context) error {
		response, err := writer.Put(ctx, "tombstone", fmt.Sprint(r.clients.IdentityProvider().NewRequestID()))
		if err == nil {
			revision = response.Header.Revision
		}
		return err
	}), "the last write")
	return revision
}
