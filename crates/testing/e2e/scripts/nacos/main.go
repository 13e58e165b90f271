// Nacos's Go client behind the lines that src/nacos/failover.rs describes. Arguments: SERVERS PORT.
package main

import (
	"bufio"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/model"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

const group = "DEFAULT_GROUP"

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func number(text string) uint64 {
	value, err := strconv.ParseUint(text, 10, 16)
	check(err)
	return value
}

func onInstances(instances []model.Instance, _ error) {
	var ports []string
	for _, instance := range instances {
		if instance.Healthy {
			ports = append(ports, fmt.Sprint(instance.Port))
		}
	}
	fmt.Println("instances", strings.Join(ports, ","))
}

func main() {
	// By default the client hides an empty list, and the test must see one.
	settings := vo.NacosClientParam{ClientConfig: constant.NewClientConfig(
		constant.WithLogDir("logs"), constant.WithCacheDir("cache"), constant.WithUpdateCacheWhenEmpty(true))}
	for _, server := range strings.Split(os.Args[1], ",") {
		host, port, err := net.SplitHostPort(server)
		check(err)
		settings.ServerConfigs = append(settings.ServerConfigs, *constant.NewServerConfig(host, number(port)))
	}
	config, err := clients.NewConfigClient(settings)
	check(err)
	naming, err := clients.NewNamingClient(settings)
	check(err)
	onConfig := func(_, _, _, content string) { fmt.Println("config", content) }
	check(config.ListenConfig(vo.ConfigParam{DataId: "shared", Group: group, OnChange: onConfig}))
	check(naming.Subscribe(&vo.SubscribeParam{ServiceName: "orders", GroupName: group, SubscribeCallback: onInstances}))
	_, err = naming.RegisterInstance(vo.RegisterInstanceParam{
		ServiceName: "orders", Ip: "127.0.0.1", Port: number(os.Args[2]), Weight: 1, Enable: true, Healthy: true, Ephemeral: true})
	check(err)
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		if accepted, err := config.PublishConfig(vo.ConfigParam{DataId: words[1], Group: group, Content: words[2]}); accepted {
			fmt.Println("published")
		} else {
			fmt.Println("refused", err)
		}
	}
}
