"""Nacos's Python client behind the lines that src/nacos/failover.rs describes. Arguments: SERVERS PORT.

The variable TIMEOUT_MILLISECONDS replaces the client's timeouts of a few seconds, which a busy machine can miss.
It also makes the client register and subscribe again within a second after a reconnect.
"""

import asyncio
import os
import sys

from v2.nacos import (
    ClientConfigBuilder,
    ConfigParam,
    Instance,
    NacosConfigService,
    NacosException,
    NacosNamingService,
    RegisterInstanceParam,
    SubscribeServiceParam,
)
from v2.nacos.transport.rpc_client import RpcClient

GROUP = "DEFAULT_GROUP"


async def on_config(_tenant: str, _group: str, _data_id: str, content: str) -> None:
    print("config", content)


async def on_instances(instances: list[Instance]) -> None:
    print("instances", ",".join(str(instance.port) for instance in instances if instance.healthy))


def wake_redo_task(naming: NacosNamingService) -> None:
    """By itself, the task runs every 30 seconds. That has no setting."""
    naming.grpc_client_proxy.redo_service._execute_redo_channel.put_nowait(None)
    asyncio.get_running_loop().call_later(1, wake_redo_task, naming)


async def main(servers: str, port: str) -> None:
    builder = ClientConfigBuilder().server_address(servers)
    settings = builder.log_dir(os.path.abspath("logs")).cache_dir(os.path.abspath("cache")).build()
    # By default the client hides an empty list, and the test must see one.
    settings.update_cache_when_empty = True
    if timeout := int(os.environ.get("TIMEOUT_MILLISECONDS", "0")):
        settings.grpc_config.grpc_timeout = settings.grpc_config.capability_negotiation_timeout = timeout
        # Health checks have no setting.
        RpcClient.DEFAULT_TIMEOUT_MILLS = timeout
    config = await NacosConfigService.create_config_service(settings)
    naming = await NacosNamingService.create_naming_service(settings)
    await config.add_listener("shared", GROUP, on_config)
    await naming.subscribe(SubscribeServiceParam(service_name="orders", subscribe_callback=on_instances))
    await naming.register_instance(RegisterInstanceParam(service_name="orders", ip="127.0.0.1", port=int(port)))
    if timeout:
        wake_redo_task(naming)
    print("ready")
    while line := await asyncio.to_thread(sys.stdin.readline):
        _, data_id, content = line.split()
        try:
            accepted = await config.publish_config(ConfigParam(data_id=data_id, group=GROUP, content=content))
            print("published" if accepted else "refused without a reason")
        except NacosException as error:
            print("refused", repr(error))


asyncio.run(main(*sys.argv[1:]))
