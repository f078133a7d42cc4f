"""Keystone, Nova and Placement, unchanged, on SQLite. with-clouds starts this with a folder to write into.

Keystone has a process of its own, because its options and Nova's are both global. All services of Nova share the other
and talk through memory, so no message broker is needed. The hypervisor is Nova's fake one; Glance and Neutron are
stand-ins that know one image and one network. The flavor `small` (1) runs, `huge` (2) fits on no host, and `greedy` (3)
is beyond the quota.
"""
import base64
import gc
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


def start_keystone(server, compute_url):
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
        name = uuid.uuid4().hex
        call(name, {'id': name, 'enabled': True, **fields})
        return name

    project = create(apis.resource_api.create_project, name='demo', domain_id='default')
    user = apis.identity_api.create_user({'name': 'demo', 'domain_id': 'default', 'password': PASSWORD, 'enabled': True})
    apis.assignment_api.add_role_to_user_and_project(user['id'], project, first.member_role_id)
    secret = uuid.uuid4().hex
    credential = apis.application_credential_api.create_application_credential({
        'id': uuid.uuid4().hex, 'name': 'godwit', 'secret': secret, 'user_id': user['id'], 'project_id': project,
        'roles': [{'id': first.member_role_id}, {'id': first.reader_role_id}], 'unrestricted': False})
    (FOLDER / 'openrc-application').write_text(
        f'OS_AUTH_URL={server.url}\nOS_APPLICATION_CREDENTIAL_ID={credential["id"]}\n'
        f'OS_APPLICATION_CREDENTIAL_SECRET={secret}\n')
    service = create(apis.catalog_api.create_service, type='compute', name='nova')
    create(apis.catalog_api.create_endpoint, service_id=service, interface='public', region_id='RegionOne', url=compute_url)
    server.serve(application)


class StandIns:
    """What Nova asks of Glance (/v2) and Neutron (/v2.0) to make a server."""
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
        self.tables = {'networks': {NETWORK: network}, 'subnets': {SUBNET: subnet}}

    def __call__(self, request, respond):
        version, *path = request['PATH_INFO'].strip('/').split('/')
        body = json.loads(request['wsgi.input'].read(int(request.get('CONTENT_LENGTH') or 0)) or '{}')
        query = urllib.parse.parse_qs(request['QUERY_STRING'])
        with self.lock:
            status, answer = self.glance(path) if version == 'v2' else self.neutron(request['REQUEST_METHOD'], path, query, body)
            data = b'' if answer is None else json.dumps(answer).encode()
        respond(status, [('Content-Type', 'application/json')])
        return [data]

    def glance(self, path):
        if path == ['schemas', 'image']:
            words = {str: 'string', int: 'integer', bool: 'boolean', list: 'array'}
            properties = {key: {'type': words[type(value)]} for key, value in self.image.items()}
            return '200 OK', {'name': 'image', 'properties': properties, 'additionalProperties': {'type': 'string'}}
        return ('200 OK', self.image) if path == ['images', IMAGE] else ('404 Not Found', {'message': 'no such image'})

    def neutron(self, method, path, query, body):
        if path[0] == 'quotas':
            return '200 OK', {'quota': {'port': -1}}
        rows, singular = self.tables.setdefault(path[0], {}), path[0].removesuffix('s')
        if method == 'POST':
            self.port_count += 1
            high, low = divmod(self.port_count, 256)
            port = {
                'name': '', 'mac_address': f'fa:16:3e:00:{high:02x}:{low:02x}', **body[singular], 'id': str(uuid.uuid4()),
                'status': 'ACTIVE', 'fixed_ips': [{'subnet_id': SUBNET, 'ip_address': f'10.9.{high}.{low}'}],
                'binding:vif_type': 'ovs', 'binding:vnic_type': 'normal', 'binding:vif_details': {}}
            rows[port['id']] = port
            return '201 Created', {singular: port}
        if len(path) == 1:
            def matches(row):
                return all(str(row[key]).lower() in map(str.lower, query[key]) for key in query if key in row)
            return '200 OK', {path[0]: list(filter(matches, rows.values()))}
        if path[1] not in rows:
            return '404 Not Found', {'NeutronError': {'type': 'NotFound', 'message': path[1], 'detail': ''}}
        if method == 'DELETE':
            del rows[path[1]]
            return '204 No Content', None
        rows[path[1]].update(body.get(singular, {}))
        return '200 OK', {singular: rows[path[1]]}


def start_nova(server, keystone_url):
    stand_ins, placement = Server(), Server()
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
    keystone, nova = Server(), Server()
    # What both need is imported once, before they part.
    share_sqlite()
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        os.close(writing)
        nova.server_close()
        # The pipe closes when the parent ends, however it does.
        watcher = threading.Thread(target=lambda: (os.read(reading, 1), os._exit(0)), daemon=True)
        watcher.start()
        start_keystone(keystone, f'{nova.url}/v2.1')
        watcher.join()
    keystone.server_close()
    start_nova(nova, keystone.url)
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
