"""OpenNebula's XML-RPC interface, as an ordinary user sees it. Replies are checked against pyone's bindings."""
import base64
import copy
import typing
import xmlrpc.client
from xml.sax.saxutils import escape

import xmltodict
from pyone import IMAGE_STATES, LCM_STATE, VM_STATE, bindings

from .base import Failure, StandIn, require

SESSION = 'godwit:secret-of-opennebula'
AUTHENTICATION, AUTHORIZATION, NO_EXISTS, ACTION, INTERNAL, ALLOCATE = 0x100, 0x200, 0x400, 0x800, 0x2000, 0x4000
OWN, OTHER = 5, 0
# The parameters after the session: s for a string, i for an integer and b for a Boolean.
SIGNATURES = {
    'vmpool.infoextended': 'iiii', 'vm.allocate': 'sb', 'vm.action': 'si', 'vm.attachsg': 'iii',
    'vm.disksaveas': 'iissi', 'vnpool.info': 'iii', 'vn.reserve': 'is', 'vn.update': 'isi', 'vn.delete': 'i',
    'secgrouppool.info': 'iii', 'secgroup.allocate': 's', 'secgroup.update': 'isi', 'secgroup.delete': 'i',
    'imagepool.info': 'iii', 'image.delete': 'i',
}


def xml(name, value):
    if isinstance(value, list):
        return ''.join(xml(name, item) for item in value)
    if isinstance(value, dict):
        return f'<{name}>{"".join(xml(*pair) for pair in value.items())}</{name}>'
    return f'<{name}>{escape(str(int(value) if isinstance(value, int) else value))}</{name}>'


def parsed(text):
    return xmltodict.parse(text)['TEMPLATE']


def check(value, model):
    for key, item in value.items():
        assert key in vars(model), f'{type(model).__name__} has no {key}'
        if isinstance(item, list):
            for pair in zip(item, getattr(model, key), strict=True):
                check(*pair)
        elif isinstance(item, dict) and not key.endswith('TEMPLATE'):
            check(item, getattr(model, key))


class OpenNebula(StandIn):
    THROTTLED = 503, 'Unavailable', 'Too many connections.'
    OPTIONS: typing.ClassVar = {'image': '1', 'network': '2', 'parentNetwork': '2'}

    def __init__(self, url):
        super().__init__()
        self.settings, self.count = {'endpoint': f'{url}/RPC2'}, 0
        self.pools = {'VM': {}, 'VNET': {}, 'SECURITY_GROUP': {}, 'IMAGE': {}}
        self.add('IMAGE', 'debian', UID=OTHER, STATE=IMAGE_STATES.READY)
        self.add('VNET', 'campus', UID=OTHER, TEMPLATE={'SECURITY_GROUPS': '0'})
        self.add('VM', 'foreign', STATE=VM_STATE.ACTIVE, LCM_STATE=LCM_STATE.RUNNING, TEMPLATE={}, USER_TEMPLATE={})
        self.foreign = copy.deepcopy(self.pools)

    def credentials(self, is_valid):
        return f'{SESSION if is_valid else "godwit:wrong-secret"}\n'

    def leftovers(self):
        self.settle()
        return [f'{kind} {number}' for kind, pool in self.pools.items() for number in pool | self.foreign[kind]
                if pool.get(number) != self.foreign[kind].get(number)]

    @property
    def user_data(self):
        return {number: base64.b64decode(vm['TEMPLATE']['CONTEXT']['USER_DATA']).decode()
                for number, vm in self.pools['VM'].items() if vm['TEMPLATE']}

    def handle(self, _verb, _path, _query, _headers, body):
        (session, *arguments), name = xmlrpc.client.loads(body)
        name = name.removeprefix('one.')
        assert ''.join(type(each).__name__[0] for each in arguments) == SIGNATURES[name], f'{name}{arguments}'
        try:
            require(session == SESSION, 200, AUTHENTICATION, "User couldn't be authenticated, aborting call.")
            method = getattr(self, name.replace('.', '_'))
            reply = [True, self.serve(name, 'pool' not in name, lambda: method(*arguments)), 0]
        except Failure as failure:
            if failure.status != 200:
                return failure.status, failure.message, {}
            reply = [False, f'[one.{name}] {failure.message}', failure.code]
        return 200, xmlrpc.client.dumps((reply,), methodresponse=True), {'Content-Type': 'text/xml'}

    def add(self, kind, name, **fields):
        # Only machines may share a name.
        require(kind == 'VM' or all(item['NAME'] != name for item in self.pools[kind].values()), 200, INTERNAL,
                'NAME is already taken.')
        require(len(name) <= 128 and not set(name) & set('&|:\\";/\'#{}$<>'), 200, INTERNAL, 'Invalid NAME.')
        self.count += 1
        self.pools[kind][self.count] = {'ID': self.count, 'UID': OWN, 'NAME': name} | fields
        return self.count

    def get(self, kind, number, code=NO_EXISTS):
        require(int(number) in self.pools[kind], 200, code, f'Error getting {kind} [{number}].')
        return self.pools[kind][int(number)]

    def pool(self, kind, who, first, last):
        assert (first, last) == (-1, -1)
        # The order is a setting of the user; newest first is the default.
        items = {kind: [item for item in reversed(self.pools[kind].values()) if who != -3 or item['UID'] == OWN]}
        text = xml(f'{kind}_POOL', items)
        check(items, bindings.parseString(text.encode()))
        return text

    def vmpool_infoextended(self, who, first, last, state):
        assert state == -1
        return self.pool('VM', who, first, last)

    def vnpool_info(self, *arguments):
        return self.pool('VNET', *arguments)

    def secgrouppool_info(self, *arguments):
        return self.pool('SECURITY_GROUP', *arguments)

    def imagepool_info(self, *arguments):
        return self.pool('IMAGE', *arguments)

    def vm_allocate(self, text, holds):
        attributes = parsed(text)
        known = {key: attributes.pop(key) for key in ('CPU', 'VCPU', 'MEMORY', 'DISK', 'NIC', 'CONTEXT')}
        require(int(known['CPU']) < 1000, 200, AUTHORIZATION, 'user [5] limit of 64 reached for CPU quota in VM.')
        require(known['CPU'] != '13', 200, ALLOCATE, f'Error parsing: {text}')
        image = self.get('IMAGE', known['DISK']['IMAGE_ID'], ALLOCATE)
        require(image['STATE'] == IMAGE_STATES.READY, 200, ALLOCATE, 'Cannot acquire image, it is locked.')
        interface = known['NIC']
        network = self.get('VNET', interface['NETWORK_ID'], ALLOCATE)
        groups = filter(None, [network['TEMPLATE']['SECURITY_GROUPS'], interface.get('SECURITY_GROUPS')])
        interface.update(NIC_ID='0', IP=f'192.0.2.{self.count}', NETWORK=network['NAME'], SECURITY_GROUPS=','.join(groups))
        number = self.add('VM', attributes.pop('NAME'), STATE=VM_STATE.HOLD, LCM_STATE=0, TEMPLATE=known,
                          USER_TEMPLATE=attributes)
        return number if holds else self.vm_action('release', number)

    def enter(self, vm, *states):
        """Takes a machine through states, of which each lasts two steps."""
        if states[0] is VM_STATE.DONE:
            del self.pools['VM'][vm['ID']]
            return
        is_step = isinstance(states[0], LCM_STATE)
        vm.update(STATE=VM_STATE.ACTIVE if is_step else states[0], LCM_STATE=states[0] if is_step else 0)
        if states[1:]:
            self.later(2, lambda: vm['ID'] in self.pools['VM'] and self.enter(vm, *states[1:]))

    def state(self, vm):
        return (LCM_STATE(vm['LCM_STATE']) if vm['STATE'] == VM_STATE.ACTIVE else vm['STATE']).name

    def vm_action(self, action, number):
        vm = self.get('VM', number)
        match action, self.state(vm):
            case 'release', 'HOLD' if vm['TEMPLATE']['CPU'] == '999':
                vm['USER_TEMPLATE']['ERROR'] = 'Error deploying virtual machine:\nthe host has no capacity'
                self.enter(vm, VM_STATE.PENDING, LCM_STATE.BOOT_FAILURE)
            case 'release', 'HOLD':
                self.enter(vm, VM_STATE.PENDING, LCM_STATE.PROLOG, LCM_STATE.BOOT, LCM_STATE.RUNNING)
            case 'resume', 'POWEROFF':
                self.enter(vm, LCM_STATE.BOOT_POWEROFF, LCM_STATE.RUNNING)
            case 'poweroff', 'RUNNING':
                self.enter(vm, LCM_STATE.SHUTDOWN_POWEROFF, VM_STATE.POWEROFF)
            case 'terminate-hard', 'HOLD' | 'PENDING' | 'BOOT_FAILURE':
                self.enter(vm, VM_STATE.DONE)
            case 'terminate-hard', 'RUNNING' | 'POWEROFF':
                self.enter(vm, LCM_STATE.SHUTDOWN, LCM_STATE.EPILOG, VM_STATE.DONE)
            case _, state:
                raise Failure(200, ACTION, f'This action is not available for state {state}')
        return number

    def vm_attachsg(self, number, interface_number, group):
        vm = self.get('VM', number)
        interface = vm['TEMPLATE']['NIC']
        assert interface_number == 0
        require(not self.state(vm).startswith('BOOT'), 200, ACTION, f'VM {number} is in wrong state')
        require(str(group) not in interface['SECURITY_GROUPS'].split(','), 200, ACTION, 'SG already in NIC')
        interface['SECURITY_GROUPS'] += f',{self.get("SECURITY_GROUP", group)["ID"]}'
        return number

    def vm_disksaveas(self, number, disk, name, _type, _snapshot):
        vm = self.get('VM', number)
        assert disk == 0
        require(self.state(vm) == 'POWEROFF', 200, INTERNAL, 'VM has to be RUNNING, POWEROFF or SUSPENDED.')
        image = self.add('IMAGE', name, STATE=IMAGE_STATES.LOCKED)
        self.enter(vm, *[LCM_STATE.HOTPLUG_SAVEAS_POWEROFF] * 3, VM_STATE.POWEROFF)
        self.later(6, lambda: self.pools['IMAGE'].get(image, {}).update(STATE=IMAGE_STATES.READY))
        return image

    def vn_reserve(self, parent, text):
        network, wanted = self.get('VNET', parent), parsed(text)
        require(int(wanted['SIZE']) <= 200, 200, ACTION, 'Not enough free addresses in an address range')
        number = wanted.get('NETWORK_ID') or self.add(
            'VNET', wanted['NAME'], PARENT_NETWORK_ID=parent, TEMPLATE=dict(network['TEMPLATE']), AR_POOL={'AR': []})
        self.get('VNET', number)['AR_POOL']['AR'].append({'SIZE': wanted['SIZE']})
        return int(number)

    def update(self, kind, number, text, merges):
        item = self.get(kind, number)
        require(item['UID'] == OWN, 200, AUTHORIZATION, 'Not authorized to perform MANAGE.')
        item['TEMPLATE'] = (item['TEMPLATE'] if merges else {}) | parsed(text)
        return number

    def vn_update(self, *arguments):
        return self.update('VNET', *arguments)

    def secgroup_update(self, *arguments):
        return self.update('SECURITY_GROUP', *arguments)

    def secgroup_allocate(self, text):
        attributes = parsed(text)
        return self.add('SECURITY_GROUP', attributes.pop('NAME'), TEMPLATE=attributes)

    def delete(self, kind, number, part, field):
        self.get(kind, number)
        used = [vm['TEMPLATE'][part][field].split(',') for vm in self.pools['VM'].values() if vm['TEMPLATE']]
        require(all(str(number) not in each for each in used), 200, ACTION, f'Cannot delete {kind}: it is in use.')
        del self.pools[kind][number]
        return number

    def vn_delete(self, number):
        return self.delete('VNET', number, 'NIC', 'NETWORK_ID')

    def secgroup_delete(self, number):
        return self.delete('SECURITY_GROUP', number, 'NIC', 'SECURITY_GROUPS')

    def image_delete(self, number):
        return self.delete('IMAGE', number, 'DISK', 'IMAGE_ID')
