"""Azure's Resource Manager for compute and network, and the login of Entra ID."""
import base64
import copy
import enum
import functools
import json
import re
import typing
from urllib.parse import parse_qsl, urlencode

from azure.mgmt.compute import models as compute_models
from azure.mgmt.compute import types as compute_types
from azure.mgmt.network import models as network_models
from azure.mgmt.network import types as network_types

from .base import Failure, StandIn, require

SUBSCRIPTION = '/subscriptions/11111111-1111-4111-8111-111111111111'
GROUP = f'{SUBSCRIPTION}/resourceGroups/lab'
COMPUTE, NETWORK = f'{GROUP}/providers/Microsoft.Compute', f'{GROUP}/providers/Microsoft.Network'
PASSWORD, TOKEN = 'secret-of-azure', 'token-of-azure'
MODELS = {
    'virtualMachines': compute_types.VirtualMachine, 'images': compute_types.Image,
    'virtualNetworks': network_types.VirtualNetwork, 'subnets': network_types.Subnet,
    'networkSecurityGroups': network_types.NetworkSecurityGroup, 'routeTables': network_types.RouteTable,
    'routes': network_types.Route, 'publicIPAddresses': network_types.PublicIPAddress,
    'networkInterfaces': network_types.NetworkInterface,
}
IN_USE = {
    'subnets': 'InUseSubnetCannotBeDeleted', 'routeTables': 'InUseRouteTableCannotBeDeleted',
    'networkSecurityGroups': 'InUseNetworkSecurityGroupCannotBeDeleted',
    'publicIPAddresses': 'PublicIPAddressCannotBeDeleted', 'virtualNetworks': 'InUseSubnetCannotBeDeleted',
}


@functools.cache
def fields(model):
    models, types = (compute_models, compute_types) if 'compute' in model.__module__ else (network_models, network_types)
    return typing.get_type_hints(model, localns=vars(models) | vars(types), include_extras=True)


def check(value, model, path):
    """Compares JSON with the SDK's description of it."""
    origin, arguments = typing.get_origin(model), typing.get_args(model)
    if origin in (typing.Union, typing.Required):
        check(value, arguments[-1], path)
    elif origin in (list, dict):
        assert isinstance(value, origin), f'{path} is no {origin}'
        for item in value if origin is list else value.values():
            check(item, arguments[-1], path)
    elif hasattr(model, '__required_keys__'):
        required = {key for key, hint in fields(model).items() if typing.get_origin(hint) is typing.Required}
        assert required <= value.keys() <= fields(model).keys(), f'{path} has the fields {list(value)}'
        for key, item in value.items():
            check(item, fields(model)[key], f'{path}.{key}')
    elif issubclass(model, enum.Enum):
        # The SDK's list of sizes is no longer maintained.
        assert path.endswith('vmSize') or value in [each.value for each in model], f'{path} is {value}'
    else:
        assert isinstance(value, model), f'{path} is no {model}'


def kind_of(path):
    return path.split('/')[-2]


def references(value):
    """The IDs that a resource's properties refer to."""
    if isinstance(value, dict) and value.keys() == {'id'}:
        yield value['id']
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from references(item)


class Azure(StandIn):
    THROTTLED = 429, 'TooManyRequests', 'The request is being throttled.'
    OPTIONS: typing.ClassVar = {
        'image': 'Debian:debian-12:12-gen2:latest', 'type': 'Standard_D2s_v5',
        'subnet': f'{NETWORK}/virtualNetworks/foreign/subnets/default',
    }

    def __init__(self, url):
        super().__init__()
        self.url, self.operations, self.power, self.user_data, self.count = url, [], {}, {}, 3
        self.settings = {
            'subscription': SUBSCRIPTION.split('/')[-1], 'resourceGroup': 'lab', 'location': 'westeurope',
            'endpoint': url, 'authority': url,
        }
        self.items = {}
        self.store(f'{NETWORK}/virtualNetworks/foreign', {'location': 'westeurope'})
        self.store(self.OPTIONS['subnet'], {'properties': {'addressPrefix': '10.0.0.0/24'}})
        self.store(f'{COMPUTE}/virtualMachines/foreign', {'location': 'westeurope'})
        self.power[f'{COMPUTE}/virtualMachines/foreign'] = 'running'
        self.foreign = copy.deepcopy(self.items)

    def credentials(self, is_valid):
        return json.dumps({'appId': 'godwit', 'password': PASSWORD if is_valid else 'wrong-secret', 'tenant': 'tenant'})

    def leftovers(self):
        self.settle()
        return [path for path in self.items | self.foreign if self.items.get(path) != self.foreign.get(path)]

    def handle(self, method, path, query, headers, body):
        if path.startswith('/tenant/'):
            return self.login(path, dict(parse_qsl(body.decode())))
        try:
            require(headers['Authorization'] == f'Bearer {TOKEN}', 401, 'InvalidAuthenticationToken', 'Invalid token.')
            return self.serve(
                f'{method} {path}', method != 'GET',
                lambda: self.answer(method, path, query, headers, json.loads(body or '{}')))
        except Failure as failure:
            error = {'error': {'code': failure.code, 'message': failure.message}}
            return failure.status, error, {'retry-after-ms': 1} if failure.status in (429, 502) else {}

    def login(self, path, form):
        if path.endswith('openid-configuration'):
            base = f'{self.url}/tenant'
            return 200, {'authorization_endpoint': f'{base}/oauth2/v2.0/authorize', 'issuer': f'{base}/v2.0',
                         'token_endpoint': f'{base}/oauth2/v2.0/token'}, {}
        assert (form['grant_type'], form['scope']) == ('client_credentials', f'{self.url}/.default')
        if form['client_secret'] != PASSWORD:
            return 401, {'error': 'invalid_client', 'error_description': 'AADSTS7000215: Invalid client secret.'}, {}
        return 200, {'token_type': 'Bearer', 'expires_in': 3599, 'access_token': TOKEN}, {}

    def answer(self, method, path, query, headers, body):
        if path.startswith('/operations/'):
            return 200, {'status': self.operations[int(path.split('/')[-1])]}, {'retry-after-ms': 1}
        assert 'api-version' in query
        if path == f'{SUBSCRIPTION}/providers/Microsoft.Compute/virtualMachines':
            assert query['statusOnly'] == 'true'
            # This list has no tags, spells the group in capitals, and lags behind new machines.
            return self.page(path, query, [
                {'id': each.replace('/lab/', '/LAB/'), 'name': self.items[each]['name'], 'location': 'westeurope',
                 'properties': {'instanceView': self.view(each)}}
                for each in self.below(f'{COMPUTE}/virtualMachines') if each in self.power])
        require(path.startswith(f'{GROUP}/'), 404, 'ResourceGroupNotFound', 'Resource group could not be found.')
        if method == 'GET' and path.split('/')[-1] in MODELS:
            return self.page(path, query, [self.shown(each) for each in self.below(path)])
        if method == 'PUT':
            check(body, MODELS[kind_of(path)], kind_of(path))
            require(headers['If-None-Match'] != '*' or path not in self.items, 412, 'PreconditionFailed', 'It exists.')
            return self.put(path, body)
        if method == 'DELETE':
            return self.delete(path) if path in self.items else (204, '', {})
        target = path.rsplit('/', 1)[0] if method == 'POST' else path
        require(target in self.items, 404, 'ResourceNotFound', f"The resource '{target}' was not found.")
        if method == 'POST':
            return self.switch(target, path.split('/')[-1])
        return 200, self.shown(path, query.get('$expand') == 'instanceView'), {}

    def below(self, path):
        return [each for each in self.items if each.rsplit('/', 1)[0] == path]

    def page(self, path, query, items):
        items = sorted((item for item in items if item['name'] > query.get('after', '')), key=lambda item: item['name'])
        reply = {'value': items[:2]}
        if items[2:]:
            reply['nextLink'] = f'{self.url}{path}?{urlencode(query | {"after": items[1]["name"]})}'
        return 200, reply, {}

    def shown(self, path, with_view=False):
        item = copy.deepcopy(self.items[path])
        if kind_of(path) == 'virtualNetworks':
            item['properties']['subnets'] = [self.items[each] for each in self.below(f'{path}/subnets')]
        if with_view:
            item['properties']['instanceView'] = self.view(path)
        check(item, MODELS[kind_of(path)], kind_of(path))
        return item

    def view(self, path):
        state = self.items[path]['properties']['provisioningState'].lower()
        statuses = [{'code': f'ProvisioningState/{state}'}]
        if state == 'failed':
            statuses = [{'code': 'ProvisioningState/failed/AllocationFailed',
                         'message': 'Allocation failed.\nWe do not have sufficient capacity.'}]
        if path in self.power:
            statuses.append({'code': f'PowerState/{self.power[path]}'})
        return {'statuses': statuses, 'hyperVGeneration': 'V2'}

    def store(self, path, body, state='Succeeded'):
        body.setdefault('properties', {})['provisioningState'] = state
        self.items[path] = body | {'id': path, 'name': path.split('/')[-1]}

    def begin(self, status, path, state, steps, finish=lambda: None):
        """Starts an asynchronous operation, which a later one on the same resource cancels."""
        number = len(self.operations)
        self.operations.append('InProgress')
        properties = self.items[path]['properties'] = self.items[path]['properties'] | {'provisioningState': state}

        def end():
            is_current = self.items.get(path, {}).get('properties') is properties
            self.operations[number] = 'Succeeded' if is_current else 'Canceled'
            if is_current:
                properties['provisioningState'] = 'Succeeded'
                finish()

        self.later(steps, end)
        headers = {'Azure-AsyncOperation': f'{self.url}/operations/{number}', 'retry-after-ms': 1}
        return status, self.shown(path) if status != 202 else '', headers

    def put(self, path, body):
        kind, properties = kind_of(path), body.setdefault('properties', {})
        require(re.fullmatch(r'\w[\w.-]{0,63}', path.split('/')[-1]), 400, 'InvalidResourceName', 'Invalid name.')
        for reference in references(properties):
            require(reference in self.items, 400, 'InvalidResourceReference', f'Resource {reference} was not found.')
            require(self.items[reference]['properties']['provisioningState'] == 'Succeeded', 400,
                    'ReferencedResourceNotProvisioned', f'Resource {reference} is not in Succeeded state.')
        if kind == 'virtualMachines':
            return self.create_machine(path, body)
        if kind in ('subnets', 'routes'):
            require(path.rsplit('/', 2)[0] in self.items, 404, 'ResourceNotFound', 'The parent was not found.')
        if kind == 'publicIPAddresses':
            self.count += 1
            known = self.items.get(path, {}).get('properties', {})
            properties['ipAddress'] = known.get('ipAddress', f'192.0.2.{self.count}')
        if kind == 'images':
            require(properties.get('hyperVGeneration') == 'V2', 400, 'BadRequest', 'The generation does not match.')
        # A write replaces the whole resource, with its subnets or routes.
        self.drop(path)
        self.store(path, body)
        if kind == 'images':
            return self.begin(201, path, 'Creating', 12)
        return self.begin(201, path, 'Updating', 2)

    def create_machine(self, path, body):
        properties, name = body['properties'], path.split('/')[-1]
        size, system = properties['hardwareProfile']['vmSize'], properties['osProfile']
        require(path not in self.items, 409, 'PropertyChangeNotAllowed', "Changing 'customData' is not allowed.")
        require(size != 'greedy', 409, 'OperationNotAllowed', 'It results in exceeding approved Cores quota.')
        require(size != 'echo', 400, 'InvalidParameter', f'The value {system["customData"]} is not valid.')
        require(system['linuxConfiguration']['ssh']['publicKeys'][0]['keyData'].startswith('ssh-'), 400,
                'InvalidParameter', 'The value of keyData is invalid.')
        self.user_data[path] = base64.b64decode(system.pop('customData')).decode()
        self.store(path, body)
        disk, interface = f'{COMPUTE}/disks/{name}_OsDisk', f'{NETWORK}/networkInterfaces/{name}-5f3a9c1e'

        def add_parts():
            self.count += 1
            wanted = properties['networkProfile']['networkInterfaceConfigurations'][0]['properties']
            address = wanted['ipConfigurations'][0]['properties'] | {'privateIPAddress': f'10.64.0.{self.count}'}
            self.store(interface, {'properties': {'ipConfigurations': [{'name': 'primary', 'properties': address}]}})
            self.store(disk, {})
            properties['storageProfile']['osDisk']['managedDisk']['id'] = disk
            properties['networkProfile']['networkInterfaces'] = [{'id': interface}]

        def boot():
            if size == 'scarce':
                self.items[path]['properties']['provisioningState'] = 'Failed'
            else:
                self.power[path] = 'running'

        self.later(2, add_parts)
        return self.begin(201, path, 'Creating', 6, boot)

    def switch(self, path, action):
        require(self.items[path]['properties']['provisioningState'] != 'Deleting', 409, 'OperationNotAllowed',
                f"Operation '{action}' is not allowed since the VM is marked for deletion.")
        if action != 'start':
            self.power[path] = {'deallocate': 'deallocating', 'powerOff': 'stopping'}[action]
        final = {'start': 'running', 'deallocate': 'deallocated', 'powerOff': 'stopped'}[action]
        return self.begin(202, path, 'Updating', 5, lambda: self.power.update({path: final}))

    def delete(self, path):
        kind, properties = kind_of(path), self.items[path]['properties']
        used = [each for item in self.items.values() for each in references(item['properties'])]
        require(kind not in IN_USE or not any(f'{each}/'.startswith(f'{path}/') for each in used), 400,
                IN_USE.get(kind), f'{path} is in use.')

        def finish():
            self.drop(path)
            if kind == 'virtualMachines':
                # The disk and the interface stay unless their options say otherwise.
                disk, network = properties['storageProfile']['osDisk'], properties['networkProfile']
                if disk.get('deleteOption') == 'Delete':
                    self.drop(disk['managedDisk']['id'])
                if network['networkInterfaceConfigurations'][0]['properties'].get('deleteOption') == 'Delete':
                    self.drop(network['networkInterfaces'][0]['id'])

        return self.begin(202, path, 'Deleting', 5, finish)

    def drop(self, path):
        self.items = {each: item for each, item in self.items.items() if not f'{each}/'.startswith(f'{path}/')}
        self.power.pop(path, None)
