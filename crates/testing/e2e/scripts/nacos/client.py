"""Nacos's Python client behind the lines that src/nacos/failover.rs describes. Arguments: SERVERS PORT."""

import asyncio
import os
import sys

from v2.nacos import (
    ClientConfigBuilder,
    ConfigParam,
    NacosConfigService,
    NacosNamingService,
    RegisterInstanceParam,
    SubscribeServiceParam,
)

GROUP = "DEFAULT_GROUP"


async def on_config(_tenant, _group, _data_id, content):
    print("config", content)


async def on_instances(instances):
    print("instances", ",".join(str(instance.port) for instance in instances if instance.healthy))


async def main(servers, port):
    builder = ClientConfigBuilder().server_address(servers)
    settings = builder.log_dir(os.path.abspath("logs")).cache_dir(os.path.abspath("cache")).build()
    # By default the client hides an empty list, and the test must see one.
    settings.update_cache_when_empty = True
    config = await NacosConfigService.create_config_service(settings)
    naming = await NacosNamingService.create_naming_service(settings)
    await config.add_listener("shared", GROUP, on_config)
    await naming.subscribe(SubscribeServiceParam(service_name="orders", subscribe_callback=on_instances))
    await naming.register_instance(RegisterInstanceParam(service_name="orders", ip="127.0.0.1", port=int(port)))
    print("ready")
    while line := await asyncio.to_thread(sys.stdin.readline):
        _, data_id, content = line.split()
        try:
            accepted = await config.publish_config(ConfigParam(data_id=data_id, group=GROUP, content=content))
            print("published" if accepted else "refused without a reason")
        except Exception as error:  # The client raises its own errors and those of gRPC.
            print("refused", repr(error))


asyncio.run(main(*sys.argv[1:]))
