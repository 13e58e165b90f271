// redsync behind the lines that long-runs/src/clients/redis/program.rs describes. It only locks.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

const retryMilliseconds = 20

func connect(addresses []string, set string) *redis.Client {
	if set == "" {
		return redis.NewClient(&redis.Options{Addr: addresses[0], ReadTimeout: time.Minute})
	}
	return redis.NewFailoverClient(&redis.FailoverOptions{SentinelAddrs: addresses, MasterName: set, ReadTimeout: time.Minute})
}

func execute(store *redsync.Redsync, locks map[string]*redsync.Mutex, line string) (bool, error) {
	var command, name string
	var seconds, waitMilliseconds int
	if count, err := fmt.Sscan(line, &command, &name, &seconds, &waitMilliseconds); count < 2 {
		return false, err
	}
	switch command {
	case "acquire":
		locks[name] = store.NewMutex(name,
			redsync.WithExpiry(time.Duration(seconds)*time.Second),
			redsync.WithTimeoutFactor(1),
			redsync.WithTries(1+waitMilliseconds/retryMilliseconds),
			redsync.WithRetryDelay(retryMilliseconds*time.Millisecond))
		err := locks[name].Lock()
		var taken *redsync.ErrTaken
		if errors.As(err, &taken) {
			return false, nil
		}
		return true, err
	case "extend":
		return locks[name].Extend()
	case "release":
		return locks[name].Unlock()
	}
	return false, fmt.Errorf("unknown command: %s", line)
}

func main() {
	// One pool: the members are one store, so a lock would never win a majority of them.
	store := redsync.New(goredis.NewPool(connect(strings.Split(os.Args[1], ","), os.Args[2])))
	locks := map[string]*redsync.Mutex{}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch done, err := execute(store, locks, input.Text()); {
		case err != nil:
			fmt.Printf("= failed %q\n", err)
		case done:
			fmt.Println("= ok")
		default:
			fmt.Println("= busy")
		}
	}
}
