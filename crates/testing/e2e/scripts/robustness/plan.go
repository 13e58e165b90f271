// The plan of a round, which follows from its seed.

package main

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

// One of etcd's kinds of traffic.
type profile struct {
	name    string
	prefix  string
	traffic traffic.Traffic
	load    traffic.KeyValue
	// The clients that write also watch.
	writersWatch bool
}

var profiles = []profile{
	{"etcd-put", "key", traffic.EtcdPut, traffic.KeyValueHigh, false},
	{"kubernetes", "/registry/", traffic.Kubernetes, traffic.KeyValueHigh, true},
	{"etcd-leases", "key", traffic.EtcdPutDeleteLease, traffic.KeyValueMedium, false},
	{"kubernetes-create-delete", "/registry/", traffic.KubernetesCreateDelete, traffic.KeyValueMedium, true},
	{"etcd-delete", "key", traffic.EtcdDelete, traffic.KeyValueMedium, false},
}

// The controls show that the validation can fail.
const (
	// A valid history is falsified afterwards.
	controlTamper = "tamper"
	// The members lose acknowledged writes.
	controlRollBack = "roll-back"
	// The revisions of ZooKeeper's writes stay unexplained.
	controlGaps = "gaps"
)

type plan struct {
	control        string
	profile        profile
	requestTimeout time.Duration
	faults         []fault
	// Without compactions, watches resume from far back.
	compacts bool
	// A ZooKeeper client writes too, so etcd's revisions have gaps.
	hasZooKeeper bool
	// Members and clients use TLS, and the clients are users.
	isSecure bool
	// The members that run the older program.
	old []int
	// Members 0 and 1 purge their logs early, so they send and take snapshots.
	hasSmallLog bool
	// Draws the victims and durations of the faults.
	random *rand.Rand
}

// Each choice has a period that is a prime of its own. So a few successive seeds have all choices, and many have all combinations.
func newPlan(seed uint64, control string) plan {
	random := rand.New(rand.NewPCG(seed, 0))
	p := plan{control: control, profile: profiles[0], requestTimeout: traffic.RequestTimeout, random: random}
	if control != "" {
		return p.asControl()
	}

	// etcd's 200 ms end most requests before a new leader can answer them.
	if seed%2 == 1 {
		p.requestTimeout = 10 * time.Second
	}
	p.hasZooKeeper = seed%3 == 2
	p.profile = profiles[seed%5]
	p.compacts = seed%11 < 8
	p.isSecure = slices.Contains([]uint64{1, 4, 7, 10}, seed%13)
	if slices.Contains([]uint64{2, 6, 10}, seed%13) {
		p.old = random.Perm(len(everyMember))[:1+random.IntN(2)]
	}

	order := random.Perm(len(faults))
	switch seed % 7 {
	case 3:
		p.faults = []fault{snapshot, snapshot}
		p.hasSmallLog = true
	case 6:
		p.faults = []fault{faults[order[0]], replace}
	default:
		for _, place := range order[:4] {
			p.faults = append(p.faults, faults[place])
		}
	}
	return p
}

func (p plan) asControl() plan {
	switch p.control {
	case controlTamper:
		p.faults = []fault{killLeader}
	case controlGaps:
		p.faults = []fault{killLeader}
		p.hasZooKeeper = true
	case controlRollBack:
		p.faults = []fault{rollBack}
	default:
		fail("unknown control %q", p.control)
	}
	return p
}

// The members that run the program under test. The older program has known bugs in its watches, and in Status.
func (p plan) newMembers() []int {
	return slices.DeleteFunc(slices.Clone(everyMember), func(member int) bool { return slices.Contains(p.old, member) })
}

func (p plan) String() string {
	words := []string{p.profile.name, p.requestTimeout.String()}
	if !p.compacts {
		words = append(words, "uncompacted")
	}
	if p.hasZooKeeper {
		words = append(words, "zookeeper")
	}
	if p.isSecure {
		words = append(words, "secure")
	}
	for _, member := range p.old {
		words = append(words, "old-"+name(member))
	}
	for _, fault := range p.faults {
		words = append(words, fault.name)
	}
	return strings.Join(words, " ")
}
