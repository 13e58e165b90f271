// The faults. Each has ended when its function returns.

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// The leader, and the two followers in random order.
type roles struct{ leader, one, other int }

type fault struct {
	name   string
	inject func(*cluster, roles)
}

// This member keeps its disk and its whole log, from which the persisted requests are read. It is the last member.
const wholeLogMember = 2

var killLeader = fault{"kill-leader", restart(syscall.SIGKILL, theLeader)}

// A round draws from these.
var faults = []fault{
	killLeader,
	{"kill-follower", restart(syscall.SIGKILL, aFollower)},
	{"kill-followers", restart(syscall.SIGKILL, bothFollowers)},
	{"kill-all", restart(syscall.SIGKILL, allMembers)},
	{"stop-leader", restart(syscall.SIGTERM, theLeader)},
	{"stop-all", restart(syscall.SIGTERM, allMembers)},
	{"pause-leader", pause(theLeader)},
	{"pause-follower", pause(aFollower)},
	{"pause-followers", pause(bothFollowers)},
	{"cut-leader", cut(func(r roles) []direction { return allLinks(r.leader) })},
	{"cut-follower", cut(func(r roles) []direction { return allLinks(r.one) })},
	{"cut-link", cut(func(r roles) []direction { return []direction{{r.leader, r.one}, {r.one, r.leader}} })},
	{"deaf-leader", cut(func(r roles) []direction { return []direction{{r.one, r.leader}, {r.other, r.leader}} })},
	{"hand-overs", handOverRepeatedly},
	{"hand-over-to-paused", handOverToPaused},
	{"pause-leader-kill-next", pauseLeaderAndKillNext},
}

// These have rounds of their own.
var (
	replace  = fault{"replace", replaceMember}
	snapshot = fault{"snapshot", forceSnapshot}
	rollBack = fault{"roll-back", rollBackAllMembers}
)

func theLeader(r roles) []int     { return []int{r.leader} }
func aFollower(r roles) []int     { return []int{r.one} }
func bothFollowers(r roles) []int { return []int{r.one, r.other} }
func allMembers(roles) []int      { return everyMember }

func allLinks(member int) (directions []direction) {
	for _, other := range everyMember {
		if other != member {
			directions = append(directions, direction{member, other}, direction{other, member})
		}
	}
	return directions
}

func restart(signal syscall.Signal, victims func(roles) []int) func(*cluster, roles) {
	return func(c *cluster, r roles) {
		c.end(signal, victims(r)...)
		c.wait(0, 1000)
		c.start(victims(r)...)
	}
}

func pause(victims func(roles) []int) func(*cluster, roles) {
	return func(c *cluster, r roles) {
		c.signal(syscall.SIGSTOP, victims(r)...)
		c.wait(500, 3000)
		c.signal(syscall.SIGCONT, victims(r)...)
	}
}

func cut(directions func(roles) []direction) func(*cluster, roles) {
	return func(c *cluster, r roles) {
		heal := drop(directions(r))
		c.wait(800, 3500)
		heal()
	}
}

func handOverRepeatedly(c *cluster, _ roles) {
	for range 6 {
		c.makeLeader((c.leader() + 1 + c.random.IntN(2)) % 3)
		c.wait(0, 200)
	}
}

func handOverToPaused(c *cluster, r roles) {
	successor := c.status(r.one).Header.MemberId
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	// The hand-over may fail.
	go func() { _, _ = c.admins[r.leader].MoveLeader(ctx, successor) }()

	time.Sleep(time.Duration(c.random.IntN(3000)) * time.Microsecond)
	pause(aFollower)(c, r)
}

func pauseLeaderAndKillNext(c *cluster, r roles) {
	c.signal(syscall.SIGSTOP, r.leader)
	c.wait(1200, 2200)
	c.end(syscall.SIGKILL, r.one)
	c.signal(syscall.SIGCONT, r.leader)
	c.wait(0, 1000)
	c.start(r.one)
}

// A member loses its disk, and joins again by itself.
func replaceMember(c *cluster, _ roles) {
	victim := c.random.IntN(wholeLogMember)
	c.end(syscall.SIGKILL, victim)
	need(os.RemoveAll(name(victim)), "the removal of a data folder")
	c.start(victim)

	c.awaitService(victim)
	must(retry(func(context.Context) error {
		if c.status(victim).IsLearner {
			return errors.New("it stays a learner")
		}
		return nil
	}), "the new "+name(victim))
}

// A member is away until the leader has purged the entries that it lacks.
func forceSnapshot(c *cluster, _ roles) {
	victim := c.random.IntN(wholeLogMember)
	leader := 1 - victim
	c.makeLeader(leader)

	// After a cut, the victim's watchers are still connected while it takes the snapshot.
	if c.random.IntN(2) == 0 {
		defer drop(allLinks(victim))()
	} else {
		c.end(syscall.SIGKILL, victim)
		defer c.start(victim)
	}

	// Roles fill the log, and take no revision. A few of these requests may fail.
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	for number := range 200 {
		role := fmt.Sprint(number, strings.Repeat("r", 25000))
		_, _ = c.admins[leader].RoleAdd(ctx, role)
		_, _ = c.admins[leader].RoleDelete(ctx, role)
	}
	c.wait(1500, 2500)
}

// All members go back to old copies of their folders, and so lose acknowledged writes.
func rollBackAllMembers(c *cluster, _ roles) {
	c.end(syscall.SIGKILL, everyMember...)
	for _, member := range everyMember {
		run(exec.Command("cp", "--archive", name(member), name(member)+".old"))
	}
	c.start(everyMember...)
	c.awaitService(everyMember...)
	c.wait(3000, 3500)

	c.end(syscall.SIGKILL, everyMember...)
	for _, member := range everyMember {
		need(errors.Join(os.RemoveAll(name(member)), os.Rename(name(member)+".old", name(member))), "the roll-back")
	}
	c.start(everyMember...)
	c.wait(5000, 6000)
}
