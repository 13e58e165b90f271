// go-redis behind the lines that long-runs/src/clients/redis/program.rs describes. It only writes.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		SentinelAddrs:    strings.Split(os.Args[1], ","),
		MasterName:       os.Args[2],
		Password:         os.Getenv("PASSWORD"),
		SentinelPassword: os.Getenv("PASSWORD"),
	})
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		number := strings.TrimPrefix(input.Text(), "write ")
		if err := client.SAdd(context.Background(), "written", number).Err(); err != nil {
			fmt.Printf("= failed %q\n", err)
		} else {
			fmt.Println("= ok")
		}
	}
}
