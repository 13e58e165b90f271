// Package worker is a worker of Conclave's placement service. The application gives callbacks; see docs/workers.md.
package worker

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// ErrNameInUse means that another process has registered this name, or that its lease has not ended yet.
var ErrNameInUse = errors.New("in use")

var validName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,128}$`)

const registerPause = 500 * time.Millisecond

// Callback runs on the goroutine of its shard. Its context ends with the role. An error, a panic or a missed deadline makes the replica fail.
type Callback func(ctx context.Context, replica *Replica) error

// Worker is a worker of one group. Endpoints, Group, Name and Primary are required.
type Worker struct {
	Endpoints   []string
	Group, Name string
	// Value goes into the worker's key: zone, weight, labels, and the application's own fields.
	Value map[string]any
	// Data is the data folder of a stateful worker.
	Data string
	// Disk returns the total and the free bytes of the worker's disk: by default, those of the volume of Data.
	Disk func() (total, free int64, err error)
	// TTL is the time from a crash to the failover: 10 s by default, and at least 5 s.
	TTL time.Duration
	// Interval is the pause between two calls of Primary or Secondary: 1 s by default.
	Interval time.Duration
	// Timeout is the deadline of each callback: 30 s by default.
	Timeout time.Duration
	// WaitsForName makes the first registration wait while the name is in use.
	WaitsForName bool
	// TLS and the login come from etcdctl's variables by default.
	TLS            *tls.Config
	User, Password string

	// Start prepares a primary before its report. It must not serve.
	Start Callback
	// Primary does one piece of work, or probes a server. It is called once per interval.
	Primary Callback
	// Secondary returns whether the replica has caught up. It is called once per interval.
	Secondary func(ctx context.Context, replica *Replica) (bool, error)
	// Stop ends all work on the shard, within TimeLeft. Its context does not end.
	Stop Callback
	// Drop deletes the data.
	Drop Callback
	// Size returns the bytes of the replica's data. After an error the last size stays.
	Size func(ctx context.Context, replica *Replica) (int64, error)
}

// connection outlasts the sessions. Keys are relative to the group's prefix.
type connection struct {
	Worker
	client *etcd.Client
	lease  etcd.LeaseID
}

// Run serves until ctx ends, and registers again after each outage. Then it stops all replicas and ends the worker's key.
// It fails only for bad options, or if the first registration is refused.
func (w Worker) Run(ctx context.Context) error {
	if err := w.complete(); err != nil {
		return err
	}
	c := &connection{Worker: w}
	defer c.close()
	for isFirst, hasFailed := true, false; ctx.Err() == nil; {
		session, err := c.register()
		if err == nil {
			isFirst, hasFailed = false, false
			session.run(ctx)
			continue
		}
		if isFirst && (isRefusal(err) || errors.Is(err, ErrNameInUse) && !w.WaitsForName) {
			return err
		}
		if !hasFailed {
			log.Printf("%s cannot register, trying again: %v", w.Name, err)
		}
		hasFailed = true
		pause(ctx, registerPause)
	}
	return nil
}

// complete fills in the defaults, and checks the options.
func (w *Worker) complete() (err error) {
	w.TTL, w.Interval, w.Timeout = cmp.Or(w.TTL, 10*time.Second), cmp.Or(w.Interval, time.Second), cmp.Or(w.Timeout, 30*time.Second)
	switch {
	case !validName.MatchString(w.Group) || !validName.MatchString(w.Name):
		return fmt.Errorf("the names %q and %q must match %v", w.Group, w.Name, validName)
	case w.TTL < 5*time.Second || w.Interval < 0 || w.Timeout < 0:
		return fmt.Errorf("TTL is %v and must be at least 5s; Interval (%v) and Timeout (%v) must be positive", w.TTL, w.Interval, w.Timeout)
	case len(w.Endpoints) == 0 || w.Primary == nil:
		return errors.New("a worker needs Endpoints and Primary")
	}
	if _, err := json.Marshal(w.Value); err != nil {
		return fmt.Errorf("the worker's Value is not JSON: %w", err)
	}
	if w.User == "" {
		if w.User, w.Password = os.Getenv("ETCDCTL_USER"), os.Getenv("ETCDCTL_PASSWORD"); w.Password == "" {
			w.User, w.Password, _ = strings.Cut(w.User, ":")
		}
	}
	files := transport.TLSInfo{TrustedCAFile: os.Getenv("ETCDCTL_CACERT"), CertFile: os.Getenv("ETCDCTL_CERT"), KeyFile: os.Getenv("ETCDCTL_KEY")}
	if w.TLS == nil && files.TrustedCAFile+files.CertFile != "" {
		if w.TLS, err = files.ClientConfig(); err != nil {
			return err
		}
	}
	if w.Data != "" {
		_, err = folder(w.Data).dataID()
		if measure := volume(w.Data); w.Disk == nil && w.Value["disk"] == nil && measure != nil {
			if total, _, _ := measure(); total > 0 {
				w.Disk = measure
			}
		}
	}
	return err
}

func (c *connection) key(parts ...string) string {
	return "/conclave/placement/" + c.Group + "/" + strings.Join(parts, "/")
}

func (c *connection) requestTimeout() time.Duration { return min(c.TTL/5, 10*time.Second) }

func (c *connection) request() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), c.requestTimeout())
}

func (c *connection) get(key string, options ...etcd.OpOption) (*etcd.GetResponse, error) {
	ctx, cancel := c.request()
	defer cancel()
	return c.client.Get(ctx, key, options...)
}

// commit returns the revision of the transaction, and the responses. Both are zero if the comparison fails.
func (c *connection) commit(comparison etcd.Cmp, operations ...etcd.Op) (int64, *etcd.TxnResponse, error) {
	ctx, cancel := c.request()
	defer cancel()
	reply, err := c.client.Txn(ctx).If(comparison).Then(operations...).Commit()
	if err != nil || !reply.Succeeded {
		return 0, nil, err
	}
	return reply.Header.Revision, reply, nil
}

func (c *connection) register() (_ *session, err error) {
	if c.client == nil {
		config := etcd.Config{Endpoints: c.Endpoints, TLS: c.TLS, Username: c.User, Password: c.Password, Logger: zap.NewNop()}
		config.DialTimeout, config.DialKeepAliveTime, config.DialKeepAliveTimeout = c.requestTimeout(), 10*time.Second, c.requestTimeout()
		if c.client, err = etcd.New(config); err != nil {
			return nil, err
		}
	}
	// It is the lease of the last session, or of an attempt whose reply was lost.
	if err := c.revoke(); err != nil {
		return nil, err
	}
	key, fields := c.key("workers", c.Name), map[string]any{}
	maps.Copy(fields, c.Value)
	if c.Data != "" {
		if fields["data_id"], err = folder(c.Data).dataID(); err != nil {
			return nil, err
		}
	}
	if c.Disk != nil {
		if fields["disk"], err = c.readDisk(); err != nil {
			return nil, err
		}
	}
	inUse := fmt.Errorf("the name %s is %w; after a crash it is free within %.0f s", c.Name, ErrNameInUse, c.TTL.Seconds())
	if holder, err := c.get(key); err != nil || holder.Count > 0 {
		return nil, cmp.Or(err, inUse)
	}
	ctx, cancel := c.request()
	defer cancel()
	granted := time.Now()
	lease, err := c.client.Grant(ctx, int64(c.TTL.Seconds()))
	if err != nil {
		return nil, err
	}
	c.lease = lease.ID
	put := etcd.OpPut(key, encode(fields), etcd.WithLease(lease.ID))
	registered, _, err := c.commit(etcd.Compare(etcd.CreateRevision(key), "=", 0), put)
	if registered == 0 {
		return nil, cmp.Or(err, inUse)
	}
	return newSession(*c, fields, registered, granted), nil
}

func (c *connection) revoke() error {
	if c.lease != 0 {
		ctx, cancel := c.request()
		defer cancel()
		if _, err := c.client.Revoke(ctx, c.lease); err != nil && !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return err
		}
	}
	c.lease = 0
	return nil
}

// close follows the end of all work, so other workers need not wait for the TTL.
func (c *connection) close() {
	if c.client != nil {
		for range c.Endpoints {
			_ = c.revoke()
		}
		_ = c.client.Close()
	}
}

func isRefusal(err error) bool {
	return slices.Contains([]error{rpctypes.ErrAuthFailed, rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty}, rpctypes.Error(err))
}

// encode takes only values that JSON can hold.
func encode(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

func pause(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}
