"""Configures JupyterHub to serve only its API, without a proxy. $ZOO_TOKEN is the token of an administrator."""

import os

from jupyterhub.proxy import Proxy


class NoProxy(Proxy):
    should_start = False

    async def add_route(self, routespec, target, data):
        pass

    async def delete_route(self, routespec):
        pass

    async def get_all_routes(self):
        return {}


hub = get_config().JupyterHub  # noqa: F821 (JupyterHub defines it)
hub.proxy_class = NoProxy
hub.authenticator_class = "null"
hub.spawner_class = "simple"
hub.services = [{"name": "zoo", "api_token": os.environ["ZOO_TOKEN"]}]
hub.load_roles = [{"name": "admin", "services": ["zoo"]}]
