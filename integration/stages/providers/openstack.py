"""Keystone, Nova and Placement, unchanged, on SQLite. with-clouds starts this with a folder to write into.

Keystone has a process of its own, because its options and Nova's are both global. All services of Nova share the other
and talk through memory, so no message broker is needed. The hypervisor is Nova's fake one; Glance and Neutron are
stand-ins that begin with one image, one shared network and one external one. The flavor `small` (1) runs, `huge` (2)
fits on no host, and `greedy` (3) is beyond the quota.
"""
import base64
import gc
import ipaddress
import json
import logging
import os
import pathlib
import socketserver
import sys
import threading
import typing
import urllib.parse
import uuid
from wsgiref import simple_server

IMAGE = '11111111-1111-4111-8111-111111111111'
NETWORK = '22222222-2222-4222-8222-222222222222'
SUBNET = '33333333-3333-4333-8333-333333333333'
EXTERNAL = '44444444-4444-4444-8444-444444444444'
PROJECT = uuid.uuid4().hex
PASSWORD = uuid.uuid4().hex
FOLDER = pathlib.Path(sys.argv.pop())


class Server(socketserver.ThreadingMixIn, simple_server.WSGIServer):
    """Listens from the beginning, so that whoever comes before `serve` waits instead of failing."""
    daemon_threads = True
    request_queue_size = 64

    def __init__(self):
        super().__init__(('127.0.0.1', 0), simple_server.WSGIRequestHandler)
        self.url = f'http://127.0.0.1:{self.server_port}'

    def serve(self, application):
        self.set_app(application)
        threading.Thread(target=self.serve_forever, daemon=True).start()


def configure(name, **sections):
    path = FOLDER / f'{name}.conf'
    path.write_text(''.join(
        f'[{section}]\n' + ''.join(f'{key} = {value}\n' for key, value in options.items())
        for section, options in sections.items()))
    return str(path)


def database(name):
    return f'sqlite:///{FOLDER}/{name}.db'


def share_sqlite():
    """A transaction that has read cannot wait for the right to write, so writers ask for it when they begin."""
    from oslo_db.sqlalchemy import enginefacade
    from sqlalchemy import engine, event
    original = enginefacade._TransactionFactory._create_session

    def create_session(factory, mode, bind=None):
        session = original(factory, mode, bind)
        session.bind = session.bind.execution_options(is_writer=mode is enginefacade._WRITER)
        return session

    def prepare(connection, _):
        connection.executescript('PRAGMA busy_timeout=30000; PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF')

    def begin(connection, _cursor, statement, parameters, *_):
        if statement == 'BEGIN' and connection.get_execution_options().get('is_writer'):
            statement = 'BEGIN IMMEDIATE'
        return statement, parameters

    enginefacade._TransactionFactory._create_session = create_session
    event.listen(engine.Engine, 'connect', prepare)
    event.listen(engine.Engine, 'before_cursor_execute', begin, retval=True)


def start_keystone(server, compute_url, stand_ins_url):
    keys = FOLDER / 'keys'
    keys.mkdir()
    for name in '01':
        (keys / name).write_bytes(base64.urlsafe_b64encode(os.urandom(32)))
    repository = {'key_repository': keys}
    os.environ['OS_KEYSTONE_CONFIG_FILES'] = configure(
        'keystone', database={'connection': database('keystone')}, identity={'password_hash_rounds': 4},
        fernet_tokens=repository, fernet_receipts=repository, credential=repository)
    from keystone.cmd import bootstrap
    from keystone.common.provider_api import ProviderAPIs as apis
    from keystone.common.sql import upgrades
    from keystone.server import backends, wsgi
    application = wsgi.initialize_public_application()
    upgrades.offline_sync_database_to_version(None)

    # The application has loaded them, and a second time is an error.
    backends.load_backends = lambda: None
    first = bootstrap.Bootstrapper()
    first.admin_username = first.project_name = first.admin_role_name = 'admin'
    first.admin_password, first.region_id, first.service_name = PASSWORD, 'RegionOne', 'keystone'
    first.public_url = first.internal_url = first.admin_url = f'{server.url}/v3'
    first.bootstrap()

    def create(call, **fields):
        fields = {'id': uuid.uuid4().hex, 'enabled': True, **fields}
        call(fields['id'], fields)
        return fields['id']

    project = create(apis.resource_api.create_project, id=PROJECT, name='demo', domain_id='default')
    user = apis.identity_api.create_user({'name': 'demo', 'domain_id': 'default', 'password': PASSWORD, 'enabled': True})
    apis.assignment_api.add_role_to_user_and_project(user['id'], project, first.member_role_id)
    secret = uuid.uuid4().hex
    credential = apis.application_credential_api.create_application_credential({
        'id': uuid.uuid4().hex, 'name': 'godwit', 'secret': secret, 'user_id': user['id'], 'project_id': project,
        'roles': [{'id': first.member_role_id}, {'id': first.reader_role_id}], 'unrestricted': False})
    (FOLDER / 'openrc-application').write_text(
        f'OS_AUTH_URL={server.url}\nOS_APPLICATION_CREDENTIAL_ID={credential["id"]}\n'
        f'OS_APPLICATION_CREDENTIAL_SECRET={secret}\n')
    for kind, url in [('compute', compute_url), ('network', stand_ins_url), ('image', stand_ins_url)]:
        service = create(apis.catalog_api.create_service, type=kind, name=kind)
        create(apis.catalog_api.create_endpoint, service_id=service, interface='public', region_id='RegionOne', url=url)
    server.serve(application)


class StandIns:
    """What Nova and Godwit ask of Glance (/v2) and Neutron (/v2.0). Like Neutron, it keeps what is in use."""
    image: typing.ClassVar = {
        'id': IMAGE, 'name': 'test', 'status': 'active', 'visibility': 'public', 'size': 1, 'min_ram': 0, 'min_disk': 0,
        'container_format': 'bare', 'disk_format': 'raw', 'owner': 'x', 'checksum': 'x', 'protected': False, 'tags': [],
        'created_at': '2020-01-01T00:00:00Z', 'updated_at': '2020-01-01T00:00:00Z'}

    def __init__(self):
        self.lock, self.port_count = threading.Lock(), 1
        network = {
            'id': NETWORK, 'name': 'private', 'subnets': [SUBNET], 'tenant_id': 'x', 'project_id': 'x', 'mtu': 1500,
            'status': 'ACTIVE', 'admin_state_up': True, 'shared': True, 'port_security_enabled': False,
            'router:external': False}
        subnet = {
            'id': SUBNET, 'name': 'private', 'network_id': NETWORK, 'cidr': '10.9.0.0/16', 'ip_version': 4,
            'enable_dhcp': False, 'gateway_ip': '10.9.0.1', 'dns_nameservers': [], 'host_routes': [],
            'allocation_pools': []}
        external = {**network, 'id': EXTERNAL, 'name': 'public', 'subnets': [], 'shared': False, 'router:external': True}
        self.tables = {
            'networks': {NETWORK: network, EXTERNAL: external}, 'subnets': {SUBNET: subnet}, 'images': {IMAGE: self.image},
            'ports': {}, 'floatingips': {}, 'security-group-rules': {}}
        self.defaults = {
            'networks': {**network, 'shared': False, 'port_security_enabled': True}, 'subnets': subnet,
            'images': self.image, 'routers': {'routes': []}, 'floatingips': {'floating_ip_address': '192.0.2.1'},
            'ports': {
                'name': '', 'status': 'ACTIVE', 'binding:vif_type': 'ovs', 'binding:vnic_type': 'normal',
                'binding:vif_details': {}, 'security_groups': [], 'device_id': '', 'device_owner': ''}}
        self.note()

    def __call__(self, request, respond):
        version, *path = request['PATH_INFO'].strip('/').split('/')
        body = json.loads(request['wsgi.input'].read(int(request.get('CONTENT_LENGTH') or 0)) or '{}')
        query = urllib.parse.parse_qs(request['QUERY_STRING'])
        with self.lock:
            status, answer = self.answer(request['REQUEST_METHOD'], path, query, body, is_glance=version == 'v2')
            data = b'' if answer is None else json.dumps(answer).encode()
            self.note()
        respond(status, [('Content-Type', 'application/json')])
        return [data]

    def note(self):
        lines = [
            f'{table} {row.get("name")} {row.get("description")}\n' for table, rows in self.tables.items()
            for row in rows.values() if table not in ('ports', 'security-group-rules')]
        (FOLDER / 'resources.new').write_text(''.join(lines))
        (FOLDER / 'resources.new').replace(FOLDER / 'openstack-resources')

    def answer(self, method, path, query, body, is_glance):
        if path == ['schemas', 'image']:
            words = {str: 'string', int: 'integer', bool: 'boolean', list: 'array'}
            properties = {key: {'type': words[type(value)]} for key, value in self.image.items()}
            return '200 OK', {'name': 'image', 'properties': properties, 'additionalProperties': {'type': 'string'}}
        if path[0] == 'quotas':
            return '200 OK', {'quota': {'port': -1}}
        rows, plural = self.tables.setdefault(path[0], {}), path[0].replace('-', '_')
        fields = body if is_glance or len(path) > 2 else body.get(plural.removesuffix('s'), {})

        def wrapped(row):
            return row if is_glance else {plural.removesuffix('s'): row}

        if method == 'POST':
            return '201 Created', wrapped(self.create(path[0], fields))
        if len(path) == 1:
            def matches(row):
                return all(str(row[key]).lower() in map(str.lower, query[key]) for key in query if key in row)
            return '200 OK', {plural: list(filter(matches, rows.values()))}
        if path[1] not in rows:
            return '404 Not Found', {'NeutronError': {'type': 'NotFound', 'message': path[1], 'detail': ''}}
        row = rows[path[1]]
        if method == 'DELETE':
            return self.delete(path[0], row)
        if path[2:] == ['add_router_interface']:
            network = self.tables['subnets'][fields['subnet_id']]['network_id']
            self.create('ports', {'network_id': network, 'device_id': row['id'], 'device_owner': 'network:router_interface'})
        elif path[2:] == ['remove_router_interface']:
            return self.in_use(row) if row['routes'] else self.delete('ports', self.tables['ports'][fields['port_id']])
        else:
            row.update(fields)
        return '200 OK', wrapped(row)

    def create(self, table, fields):
        owner = {'owner': PROJECT, 'status': 'active'} if table == 'images' else {'project_id': PROJECT, 'tenant_id': PROJECT}
        row = {**self.defaults.get(table, {}), **fields, **owner, 'id': str(uuid.uuid4())}
        if table == 'subnets':
            row['gateway_ip'] = str(ipaddress.ip_network(row['cidr'])[1])
            self.tables['networks'][row['network_id']]['subnets'] = [row['id']]
        if table == 'ports':
            self.port_count += 1
            subnet = self.tables['subnets'][self.tables['networks'][row['network_id']]['subnets'][0]]
            address = ipaddress.ip_network(subnet['cidr'])[self.port_count]
            row['fixed_ips'] = [{'subnet_id': subnet['id'], 'ip_address': str(address)}]
            row['mac_address'] = 'fa:16:3e:00:{:02x}:{:02x}'.format(*divmod(self.port_count, 256))
        self.tables[table][row['id']] = row
        return row

    def delete(self, table, row):
        if any(row['id'] in (port['network_id'], port['device_id'], port['fixed_ips'][0]['subnet_id'], *port['security_groups'])
               for port in self.tables['ports'].values()):
            return self.in_use(row)
        for address in self.tables['floatingips'].values():
            if address['port_id'] == row['id']:
                address['port_id'] = None
        del self.tables[table][row['id']]
        return '204 No Content', None

    @staticmethod
    def in_use(row):
        return '409 Conflict', {'NeutronError': {'type': 'InUse', 'message': f'{row["id"]} is in use', 'detail': ''}}


def start_nova(server, keystone_url, stand_ins):
    placement = Server()
    stand_ins.serve(StandIns())
    admin = {
        'auth_type': 'password', 'auth_url': f'{keystone_url}/v3', 'username': 'admin', 'password': PASSWORD,
        'project_name': 'admin', 'user_domain_id': 'default', 'project_domain_id': 'default', 'region_name': 'RegionOne'}
    path = configure(
        'nova',
        DEFAULT={
            'state_path': FOLDER, 'host': 'node1', 'my_ip': '127.0.0.1', 'transport_url': 'fake:/',
            'compute_driver': 'fake.FakeDriver'},
        database={'connection': database('cell1')}, api_database={'connection': database('api')},
        quota={'instances': 20, 'cores': -1, 'ram': 65536}, oslo_concurrency={'lock_path': FOLDER / 'locks'},
        glance={'endpoint_override': stand_ins.url}, neutron={'endpoint_override': stand_ins.url, **admin},
        placement={'endpoint_override': placement.url, **admin},
        keystone_authtoken={'www_authenticate_uri': keystone_url, **admin})
    configure(
        'placement', placement_database={'connection': database('placement'), 'sync_on_startup': True},
        keystone_authtoken=admin)
    os.environ['OS_PLACEMENT_CONFIG_DIR'] = str(FOLDER)

    from nova import monkey_patch
    monkey_patch.patch(backend='threading')
    import os_vif
    from nova import config, context, objects, service
    from nova.compute import rpcapi as compute
    from nova.conductor import rpcapi as conductor
    from nova.db import migration
    from nova.objects import host_mapping
    from nova.scheduler import rpcapi as scheduler
    from oslo_log import log
    from paste import deploy
    from placement.wsgi import init_application
    config.parse_args(['nova', '--config-file', path])
    objects.register_all()
    os_vif.initialize()

    root = context.get_admin_context()
    migration.db_sync(database='api')
    for name, identifier, transport in [
            ('cell0', objects.CellMapping.CELL0_UUID, 'none:///'), ('cell1', str(uuid.uuid4()), 'fake:///')]:
        cell = objects.CellMapping(root, uuid=identifier, name=name, transport_url=transport, database_connection=database(name))
        cell.create()
        with context.target_cell(root, cell) as inside:
            migration.db_sync(database='main', context=inside)
    for identifier, name, vcpus, memory in [('1', 'small', 1, 512), ('2', 'huge', 10**6, 512), ('3', 'greedy', 1, 10**5)]:
        objects.Flavor(
            root, flavorid=identifier, name=name, vcpus=vcpus, memory_mb=memory, root_gb=1, ephemeral_gb=0, swap=0,
            rxtx_factor=1.0, is_public=True).create()
    placement.serve(init_application())
    # The migrations have silenced them.
    for logger in logging.Logger.manager.loggerDict.values():
        logger.disabled = False
    log.setup(config.CONF, 'nova')

    service.Service.create(binary='nova-conductor', topic=conductor.RPC_TOPIC).start()
    service.Service.create(binary='nova-scheduler', topic=scheduler.RPC_TOPIC).start()
    service.Service.create(binary='nova-compute', topic=compute.RPC_TOPIC, topic_alt=compute.RPC_TOPIC_ALT).start()
    host_mapping.discover_hosts(root)
    server.serve(deploy.loadapp(f'config:{sys.prefix}/etc/nova/api-paste.ini', name='osapi_compute'))


def main():
    # Imports make millions of objects that all stay; looking for garbage among them only takes time.
    gc.set_threshold(200_000)
    keystone, nova, stand_ins = Server(), Server(), Server()
    # What both need is imported once, before they part.
    share_sqlite()
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(writing)
        nova.server_close()
        stand_ins.server_close()
        # The pipe closes when the parent ends, however it does.
        watcher = threading.Thread(target=lambda: (os.read(reading, 1), os._exit(0)), daemon=True)
        watcher.start()
        start_keystone(keystone, f'{nova.url}/v2.1', stand_ins.url)
        watcher.join()
    keystone.server_close()
    start_nova(nova, keystone.url, stand_ins)
    (FOLDER / 'openrc').write_text(
        f'export OS_AUTH_URL={keystone.url}/v3\nexport OS_REGION_NAME=RegionOne\nexport OS_USERNAME=demo\n'
        f'export OS_PASSWORD={PASSWORD}\nexport OS_PROJECT_NAME=demo\n')
    (FOLDER / 'openstack.ready').touch()
    os.waitpid(child, 0)


try:
    main()
except Exception:  # noqa: BLE001 - it is printed, and the process must end
    sys.excepthook(*sys.exc_info())
# Nova's threads would keep the process.
os._exit(1)
