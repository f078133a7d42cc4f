"""Google's Compute Engine and its token endpoint. Paths, parameters and fields come from the discovery document."""
import copy
import functools
import json
import re
import typing
from urllib.parse import parse_qsl

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from google.auth import jwt
from googleapiclient.discovery_cache import get_static_doc

from .base import Failure, StandIn, require

DOCUMENT = json.loads(get_static_doc('compute', 'v1'))
COLLECTIONS = (
    'instances', 'networks', 'subnetworks', 'firewalls', 'addresses', 'routes', 'images', 'zoneOperations',
    'regionOperations', 'globalOperations')
METHODS = [method for name in COLLECTIONS for method in DOCUMENT['resources'][name]['methods'].values()]
LINK, PROJECT, TOKEN = 'https://www.googleapis.com/compute/v1/', 'projects/lab', 'token-of-google'
DEBIAN = 'projects/debian-cloud/global/images/family/debian-12'
TYPES = {'string': str, 'boolean': bool, 'integer': int, 'array': list, 'object': dict}


@functools.cache
def key(_is_valid):
    return rsa.generate_private_key(65537, 2048)


def check(value, schema, path):
    schema = DOCUMENT['schemas'][schema['$ref']] if '$ref' in schema else schema
    assert isinstance(value, TYPES[schema['type']]), f'{path} is no {schema["type"]}'
    assert value in schema.get('enum', [value]), f'{path} is {value}'
    if isinstance(value, list):
        for item in value:
            check(item, schema['items'], path)
    if isinstance(value, dict):
        for name, item in value.items():
            field = schema.get('properties', {}).get(name, schema.get('additionalProperties'))
            assert field, f'{path} has no field {name}'
            check(item, field, f'{path}.{name}')


def in_full(reference):
    reference = reference.removeprefix(LINK)
    return reference if reference.startswith('projects/') else f'{PROJECT}/{reference}'


class Google(StandIn):
    THROTTLED = 403, 'rateLimitExceeded', 'Rate Limit Exceeded'
    OPTIONS: typing.ClassVar = {'image': DEBIAN, 'type': 'e2-standard-2'}

    def __init__(self, url):
        super().__init__()
        self.url, self.items, self.operations, self.count = url, {}, {}, 1
        self.settings = {'project': 'lab', 'zone': 'europe-west4-a', 'endpoint': url}
        self.store('global/networks/default', {})
        self.store('regions/europe-west4/subnetworks/default', {'network': f'{LINK}{PROJECT}/global/networks/default'})
        self.store('zones/europe-west4-a/instances/foreign', {'status': 'RUNNING'})
        self.foreign = copy.deepcopy(self.items)

    def credentials(self, is_valid):
        text = key(is_valid).private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return json.dumps({'type': 'service_account', 'client_email': 'godwit@lab.example.org',
                           'private_key': text.decode(), 'token_uri': f'{self.url}/token'})

    def leftovers(self):
        self.settle()
        return [path for path in self.items | self.foreign if self.items.get(path) != self.foreign.get(path)]

    @property
    def user_data(self):
        return {path: entry['value'] for path, item in self.items.items()
                for entry in item.get('metadata', {}).get('items', []) if entry['key'] == 'user-data'}

    def handle(self, verb, path, query, headers, body):
        if path == '/token':
            return self.login(dict(parse_qsl(body.decode())))
        path = path.removeprefix('/compute/v1/')
        method = next(each for each in METHODS
                      if each['httpMethod'] == verb and re.fullmatch(re.sub(r'\{\w+\}', '[^/]+', each['path']), path))
        assert query.keys() <= method['parameters'].keys() | DOCUMENT['parameters'].keys(), f'{path} has {query}'
        request = json.loads(body or '{}')
        check(request, method.get('request', {'type': 'object'}), method['id'])
        try:
            require(headers['Authorization'] == f'Bearer {TOKEN}', 401, 'authError', 'Invalid Credentials')
            require(path.startswith(f'{PROJECT}/'), 404, 'notFound', f"The resource '{path}' was not found")
            action = method['id'].split('.')[-1]
            reply = self.serve(method['id'], verb != 'GET', lambda: self.answer(action, path, query, request))
        except Failure as failure:
            errors = [{'message': failure.message, 'domain': 'global', 'reason': failure.code}]
            return failure.status, {'error': {'code': failure.status, 'message': failure.message, 'errors': errors}}, {}
        check(reply, method['response'], method['id'])
        return 200, reply, {}

    def login(self, form):
        assert form['grant_type'] == 'urn:ietf:params:oauth:grant-type:jwt-bearer'
        public = key(True).public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.PKCS1)
        try:
            assert jwt.decode(form['assertion'], public)['scope'] == 'https://www.googleapis.com/auth/compute'
        except ValueError:
            return 400, {'error': 'invalid_grant', 'error_description': 'Invalid JWT Signature.'}, {}
        return 200, {'access_token': TOKEN, 'expires_in': 3599, 'token_type': 'Bearer'}, {}

    def store(self, path, item):
        path = in_full(path)
        item.update(name=path.split('/')[-1], selfLink=LINK + path)
        self.items[path] = item

    def existing(self, path):
        require(in_full(path) in self.items, 404, 'notFound', f"The resource '{in_full(path)}' was not found")
        return self.items[in_full(path)]

    def answer(self, action, path, query, body):
        if '/operations/' in path:
            return self.operations[path]
        if action == 'list':
            return self.page(path, query)
        if action == 'insert':
            return self.insert(f'{path}/{body["name"]}', body)
        path = path.removesuffix(f'/{action}')
        item = self.existing(path)
        if action == 'get':
            return item
        require(item.get('status') not in ('PROVISIONING', 'STOPPING', 'PENDING'), 400, 'resourceNotReady',
                f"The resource '{path}' is not ready")
        return self.delete(path, item) if action == 'delete' else self.change(action, path, item, query, body)

    def page(self, path, query):
        label = re.fullmatch(r'labels\.([\w-]+) = "(.*)"', query['filter']) if 'filter' in query else None
        items = [item for each, item in sorted(self.items.items())
                 if each.rsplit('/', 1)[0] == path and item['name'] > query.get('pageToken', '')]
        # A page may be empty although more follow, and an empty one has no `items`.
        found = [item for item in items[:2] if not label or item.get('labels', {}).get(label[1]) == label[2]]
        return ({'items': found} if found else {}) | ({'nextPageToken': items[1]['name']} if items[2:] else {})

    def begin(self, path, steps=2, finish=lambda: None):
        scope, name = path.rsplit('/', 2)[0], f'operation-{len(self.operations)}'
        operation = self.operations[f'{scope}/operations/{name}'] = {'name': name, 'status': 'RUNNING'}
        if not scope.endswith('/global'):
            operation[scope.split('/')[-2].removesuffix('s')] = LINK + scope

        def end():
            operation['status'] = 'DONE'
            try:
                finish()
            except Failure as failure:
                operation['httpErrorStatusCode'] = failure.status
                operation['error'] = {'errors': [{'code': failure.code, 'message': failure.message}]}

        self.later(steps, end)
        return dict(operation)

    def insert(self, path, item):
        kind = path.split('/')[-2]
        require(re.fullmatch('[a-z]([-a-z0-9]{0,61}[a-z0-9])?', item['name']), 400, 'invalid', 'Invalid name')
        require(path not in self.items, 409, 'alreadyExists', f"The resource '{path}' already exists")
        for field in item.keys() & {'network', 'nextHopInstance', 'sourceDisk'}:
            item[field] = self.existing(item[field])['selfLink']
        self.count += 1
        if kind == 'instances':
            return self.create_instance(path, item)
        self.store(path, item)
        if kind == 'addresses':
            item['address'] = f'192.0.2.{self.count}'
        if kind == 'images':
            item['status'] = 'PENDING'
            return self.begin(path, 4, lambda: item.update(status='READY'))
        return self.begin(path)

    def create_instance(self, path, item):
        size, interface, disk = item['machineType'].split('/')[-1], item['networkInterfaces'][0], item['disks'][0]
        require(all(re.fullmatch('[a-z0-9_-]{0,63}', text) for pair in item['labels'].items() for text in pair), 400,
                'invalid', 'Invalid label')
        require(size != 'echo', 400, 'invalid', f'Invalid value for field metadata: {item["metadata"]}')
        image = disk.pop('initializeParams')['sourceImage']
        require(image == DEBIAN or self.existing(image)['status'] == 'READY', 400, 'resourceNotReady', 'Not ready')
        interface.update(subnetwork=self.existing(interface['subnetwork'])['selfLink'], name='nic0')
        item.update(status='PROVISIONING', tags={'fingerprint': 'tags'}, fingerprint='instance')
        self.store(path, item)
        address = f'10.64.0.{self.count}'

        def finish():
            if size in ('scarce', 'greedy'):
                del self.items[path]
                require(size != 'scarce', 503, 'ZONE_RESOURCE_POOL_EXHAUSTED', 'The zone has not enough capacity.')
                raise Failure(403, 'QUOTA_EXCEEDED', "Quota 'CPUS' exceeded.")
            self.store(path.replace('/instances/', '/disks/'), {})
            disk['source'] = LINK + path.replace('/instances/', '/disks/')
            interface['networkIP'] = address
            self.set_status(item, 'RUNNING')

        return self.begin(path, 3, finish)

    def set_status(self, item, status):
        """A temporary public address changes with each start."""
        item['status'] = status
        self.count += 1
        for access in item['networkInterfaces'][0].get('accessConfigs', []):
            access['name'] = 'External NAT'
            if not access.get('natIP', '').startswith('192.0.2.'):
                access.pop('natIP', None)
                access.update({'natIP': f'198.51.100.{self.count}'} if status == 'RUNNING' else {})

    def change(self, action, path, item, query, body):
        accesses = item['networkInterfaces'][0].setdefault('accessConfigs', [])
        match action:
            case 'stop':
                item['status'] = 'STOPPING'
                return self.begin(path, 3, lambda: self.set_status(item, 'TERMINATED'))
            case 'start' | 'resume':
                require((action == 'resume') == (item['status'] == 'SUSPENDED'), 400, 'badRequest', 'Wrong state')
                item['status'] = 'STAGING'
                return self.begin(path, 3, lambda: self.set_status(item, 'RUNNING'))
            case 'setTags' | 'update':
                target = item['tags'] if action == 'setTags' else item
                require(body['fingerprint'] == target['fingerprint'], 412, 'conditionNotMet', 'Wrong fingerprint')
                target.update(body, fingerprint=f'at-{self.now}')
            case 'deleteAccessConfig':
                require(accesses and accesses.pop()['name'] == query['accessConfig'], 400, 'invalid', 'No such config')
            case 'addAccessConfig':
                require(not accesses, 400, 'badRequest', 'At most one access config currently supported.')
                accesses.append(body | {'name': 'external-nat'})
            case _:
                raise AssertionError(action)
        return self.begin(path)

    def delete(self, path, item):
        if '/instances/' in path:
            item['status'] = 'STOPPING'
            # The disk stays unless its option says otherwise.
            paths = [path, *(in_full(disk['source']) for disk in item['disks'] if disk.get('autoDelete'))]
            return self.begin(path, 3, lambda: [self.items.pop(each) for each in paths])

        def finish():
            others = json.dumps([other for other in self.items.values() if other is not item])
            require(not any(f'"{item[field]}"' in others for field in item.keys() & {'selfLink', 'address'}), 400,
                    'RESOURCE_IN_USE_BY_ANOTHER_RESOURCE', f"The resource '{path}' is already being used")
            self.items.pop(path, None)

        return self.begin(path, 2, finish)
