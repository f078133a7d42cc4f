"""What the contract test cannot see or cause: the state inside a cloud, its faults, and bad input."""
import copy
import json
import logging
import re
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path
from unittest import mock

import godwit_clouds
from godwit_clouds.actions import REFUSED, REPEAT, main
from godwit_clouds.call import encoded
from googleapiclient.discovery_cache import get_static_doc

from .server import Server

CLIENTS = json.loads(get_static_doc('compute', 'v1'))
TOKEN = '0123456789abcdef'
KEY = 'MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg'
USER_DATA = f'#cloud-config\n# ]]> $HOME "<é>"\ncontent: |\n  {KEY}\n'


def setUpModule():
    global FOLDER, SERVER
    FOLDER = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    (FOLDER / 'user-data').write_text(USER_DATA)
    SERVER = Server(FOLDER)
    logging.disable()
    # The stand-ins count requests instead of seconds, so the SDKs need not pause.
    unittest.enterModuleContext(mock.patch('time.sleep', lambda _, sleep=time.sleep: sleep(0.005)))
    # Google's SDK reads its 5 MB of descriptions for each client, and writes a help text for each method.
    unittest.enterModuleContext(mock.patch('googleapiclient.discovery._retrieve_discovery_doc', return_value=CLIENTS))
    unittest.enterModuleContext(mock.patch('googleapiclient.schema.Schemas._prettyPrintSchema', return_value=''))


def variables(prefix, values):
    return {prefix + re.sub('([A-Z])', r'_\1', key).upper(): value for key, value in values.items()}


class Shared:
    """A subclass names the request that creates and that which lists, and the options that make a start fail."""

    def setUp(self):
        SERVER.reset()
        self.cloud = SERVER.clouds[self.NAME]
        self.settings = SERVER.settings(self.NAME)
        self.options = dict(self.cloud.OPTIONS)

    def tearDown(self):
        self.assertIsNone(next(iter(self.cloud.problems), None))
        self.assertEqual(self.cloud.faults, [])

    def environment(self, action, name='node-1', **more):
        values = {
            'action': action, 'name': name, 'token': TOKEN, 'owner': 'lab', 'folder': str(FOLDER), 'vcpus': '2',
            'memory': str(2**32), 'cloudInitFile': str(FOLDER / 'user-data'), 'network': 'north', 'networkOwner': 'lab',
            'subnet': '10.64.0.0/20', 'open': 'tcp:22:0.0.0.0/0'}
        return (variables('MACHINE_', values | more) | variables('MACHINE_SETTING_', self.settings)
                | variables('MACHINE_OPTION_', self.options))

    def call(self, *arguments, **more):
        return main(self.NAME, self.environment(*arguments, **more))

    def done(self, *arguments, **more):
        """Repeats a call as Godwit does, and then lets the cloud finish."""
        for _ in range(10):
            status, text = self.call(*arguments, **more)
            if status != REPEAT:
                break
        self.assertEqual(status, 0, text)
        self.cloud.settle()
        return text.splitlines()

    def fails(self, status, words, *arguments, **more):
        result = self.call(*arguments, **more)
        self.assertEqual(result[0], status, result[1])
        self.assertIn(words, result[1])
        self.assertEqual(result[1].count('\n'), 1)
        return result[1]

    def join_network(self):
        self.options.update(line.split('=', 1) for line in self.done('network'))

    def test_a_site_is_made_and_removed_although_replies_are_lost(self):
        self.cloud.lost = set()
        self.join_network()
        self.options['disk'] = '40GiB'
        self.done('start')
        self.assertEqual(list(self.cloud.user_data.values()), [USER_DATA])
        self.assertEqual(len(self.done('addresses')[0].split()), 1)
        self.done('publish')
        self.done('route', destination='10.208.0.0/12')
        self.done('network')
        addresses = self.done('addresses')
        self.assertEqual(len(addresses[0].split()), 2)
        self.assert_routed('10.208.0.0/12', addresses[0].split()[0])
        self.done('suspend')
        self.assertEqual(self.done('list'), [f'node-1 suspended {TOKEN}'])
        self.done('image', image='golden')
        self.done('wake')
        self.assertEqual(self.done('addresses'), addresses)
        resources = [line.split() for line in self.done('resources')]
        network = next(each[2] for each in resources if each[0] == 'network')
        self.assertEqual(self.call('remove', kind='network', id=network)[0], REPEAT)
        self.options['image'] = next(each[2] for each in resources if each[:2] == ['image', 'golden'])
        self.done('start', 'node-2')
        for name in 'node-1', 'node-2':
            self.done('destroy', name)
        order = ['address', 'image', 'router', 'subnet', 'firewall', 'network']
        for kind, _, identifier in sorted(resources, key=lambda each: order.index(each[0])):
            self.done('remove', kind=kind, id=identifier)
        self.assertEqual(self.cloud.leftovers(), [])

    def test_exactly_the_named_ports_are_open(self):
        self.done('network', open='tcp:2222:0.0.0.0/0,udp:7421:192.0.2.0/24')
        self.assertEqual(self.open_ports(), {'tcp:2222:0.0.0.0/0', 'udp:7421:192.0.2.0/24'})
        self.done('network', open='udp:7421:198.51.100.0/24')
        self.assertEqual(self.open_ports(), {'udp:7421:198.51.100.0/24'})
        self.done('network', open='')
        self.assertEqual(self.open_ports(), set())

    def test_two_agents_make_one_machine(self):
        def other_agent():
            SERVER.lock.release()
            try:
                self.call('start')
            finally:
                SERVER.lock.acquire()

        self.cloud.faults.append((self.CREATE, other_agent))
        self.done('start')
        self.assertEqual(len(self.cloud.user_data), 1)
        self.assertEqual(self.done('list'), [f'node-1 running {TOKEN}'])

    def test_a_list_is_whole_or_fails(self):
        names = ['1st', 'a' * 62 + '1', 'a' * 62 + '2']
        for name in names:
            self.done('start', name)
        self.done('start', owner='lab-pool')
        self.assertEqual(sorted(self.done('list')), [f'{name} running {TOKEN}' for name in names])
        self.cloud.faults += [(self.LIST, None)] * (self.NAME != 'opennebula') + [(self.LIST, 'throttle')] * 4
        self.assertNotIn(TOKEN, self.fails(REPEAT, '', 'list'))
        self.cloud.faults.clear()

    def test_a_machine_that_is_stopping_is_woken_later(self):
        self.done('start')
        self.assertEqual(self.call('suspend')[0], 0)
        self.fails(REPEAT, 'still stopping', 'wake')
        self.done('wake')
        self.assertEqual(self.done('list'), [f'node-1 running {TOKEN}'])

    def test_a_quota_is_a_refusal(self):
        self.options[self.SIZE] = self.GREEDY
        self.fails(REFUSED, 'uota', 'start')
        self.assertEqual(self.cloud.leftovers(), [])

    def test_an_error_does_not_quote_the_user_data(self):
        self.options[self.SIZE] = self.ECHO
        text = self.fails(REFUSED, '[secret]', 'start')
        self.assertNotIn(KEY, text)
        self.assertNotIn(encoded(USER_DATA), text)

    def test_wrong_credentials_refuse_a_list_but_leave_a_start_uncertain(self):
        self.settings = SERVER.settings(self.NAME, is_valid=False)
        self.assertNotIn('wrong-secret', self.fails(REFUSED, 'check the credentials', 'list'))
        self.fails(REPEAT, 'check the credentials', 'start')

    def test_an_unknown_certificate_is_not_trusted(self):
        del self.settings['caFile']
        self.fails(REPEAT, 'certificate verify failed', 'list')

    def test_bad_input_is_refused_with_a_remedy(self):
        for change, words in ({'imge': 'a'}, "no option 'imge'; write image"), ({'image': ''}, "'image' is missing"), (
                {'disk': '40'}, 'a size such as'):
            self.options = self.cloud.OPTIONS | change
            self.fails(REFUSED, words, 'start')
        self.fails(REFUSED, 'does not exist', 'wake')
        path = Path(self.settings['credentials'])
        path.write_text('a secret in the wrong form')
        self.assertNotIn('a secret', self.fails(REFUSED, 'the credentials are not', 'list'))
        path.chmod(0o640)
        self.fails(REFUSED, 'chmod 600', 'list')
        path.unlink()
        self.fails(REFUSED, 'No such file', 'list')
        self.assertEqual(self.cloud.leftovers(), [])

    def test_the_program_runs_with_its_sdk(self):
        def run(python):
            self.settings['python'] = python
            program = Path(godwit_clouds.__file__).parent.with_name(self.NAME)
            result = subprocess.run([program], env=self.environment('list') | {'PATH': '/usr/bin:/bin'},
                                    capture_output=True, text=True, check=False)
            return result.returncode, result.stdout, f'install-sdk {self.NAME}' in result.stderr

        self.done('start')
        self.assertEqual(run(sys.executable), (0, f'node-1 running {TOKEN}\n', False))
        self.assertEqual(run(str(FOLDER / 'missing')), (REFUSED, '', True))


class AzureTests(Shared, unittest.TestCase):
    NAME, CREATE, LIST = 'azure', 'PUT .*/virtualMachines/', 'GET .*/lab/.*/virtualMachines$'
    SIZE, GREEDY, ECHO = 'type', 'greedy', 'echo'

    def properties(self, kind):
        return [item['properties'] for path, item in self.cloud.items.items() if path.split('/')[-2] == kind]

    def open_ports(self):
        [group] = self.properties('networkSecurityGroups')
        self.assertIn('networkSecurityGroup', self.properties('subnets')[-1])
        rules = [rule['properties'] for rule in group['securityRules']]
        return {f'{rule["protocol"].lower()}:{rule["destinationPortRange"]}:{rule["sourceAddressPrefix"]}' for rule in rules}

    def assert_routed(self, destination, address):
        [route] = self.properties('routes')
        self.assertEqual((route['addressPrefix'], route['nextHopIpAddress']), (destination, address))
        self.assertTrue(self.properties('networkInterfaces')[0]['enableIPForwarding'])

    def test_a_machine_that_has_shut_itself_down_is_billed_until_it_is_suspended(self):
        self.done('start')
        [path] = self.cloud.user_data
        for action, power in ('start', 'running'), ('suspend', 'deallocated'):
            self.cloud.power[path] = 'stopped'
            self.assertEqual(self.done('list'), [f'node-1 running {TOKEN}'])
            self.done(action)
            self.assertEqual(self.cloud.power[path], power)

    def test_a_lack_of_capacity_is_listed_with_its_reason(self):
        self.options.update(type='scarce', spot='true')
        self.done('start')
        self.assertEqual(self.done('list'), [f'node-1 failed {TOKEN} Allocation failed. We do not have sufficient capacity.'])
        self.done('destroy')
        self.assertEqual(self.cloud.leftovers(), [])

    def test_a_missing_resource_group_is_not_an_empty_one(self):
        self.settings['resourceGroup'] = 'other'
        for action in 'list', 'destroy':
            self.fails(REFUSED, 'ResourceGroupNotFound', action)

    def test_the_addresses_of_a_network_cannot_change(self):
        self.done('network')
        self.fails(REFUSED, 'write 10.64.0.0/20', 'network', subnet='10.65.0.0/20')


class GoogleTests(Shared, unittest.TestCase):
    NAME, CREATE, LIST = 'gcp', 'instances.insert', 'instances.list'
    SIZE, GREEDY, ECHO = 'type', 'greedy', 'echo'

    def items(self, kind):
        return [item for path, item in self.cloud.items.items() if path.split('/')[-2] == kind]

    def open_ports(self):
        return {f'{each["IPProtocol"]}:{each["ports"][0]}:{rule["sourceRanges"][0]}' for rule in self.items('firewalls')
                if rule.get('targetTags') == ['godwit-published'] for each in rule['allowed']}

    def assert_routed(self, destination, address):
        [route] = self.items('routes')
        instance = self.cloud.existing(route['nextHopInstance'])
        self.assertEqual((route['destRange'], instance['networkInterfaces'][0]['networkIP']), (destination, address))
        self.assertTrue(instance['canIpForward'])
        self.assertEqual(instance['tags']['items'], ['godwit-published'])

    def test_a_lack_of_capacity_is_refused_and_does_not_block_the_next_start(self):
        self.options.update(type='scarce', spot='true', publicAddress='false')
        self.fails(REFUSED, 'ZONE_RESOURCE_POOL_EXHAUSTED', 'start')
        self.options['type'] = 'e2-small'
        self.done('start')
        self.assertEqual(self.done('list'), [f'node-1 running {TOKEN}'])

    test_the_addresses_of_a_network_cannot_change = AzureTests.test_the_addresses_of_a_network_cannot_change


class OpenNebulaTests(Shared, unittest.TestCase):
    NAME, CREATE, LIST = 'opennebula', 'vm.allocate', 'vmpool'
    SIZE, GREEDY, ECHO = 'cpus', '1000', '13'

    def open_ports(self):
        inside, outside = self.cloud.pools['SECURITY_GROUP'].values()
        *_, network = self.cloud.pools['VNET'].values()
        self.assertEqual(network['TEMPLATE']['SECURITY_GROUPS'], str(inside['ID']))
        rules = outside['TEMPLATE'].get('RULE', [])
        return {f'{rule["PROTOCOL"].lower()}:{rule["RANGE"]}:{rule.get("IP", "0.0.0.0")}/'
                f'{33 - int(rule.get("SIZE", 2**32)).bit_length()}' for rule in (rules if isinstance(rules, list) else [rules])}

    def assert_routed(self, destination, address):
        """OpenNebula has no routes."""

    def test_a_copy_that_another_agent_has_left_never_boots(self):
        self.cloud.faults += [('vmpool', None), ('vmpool', 'throttle'), ('vmpool', 'throttle')]
        self.fails(REPEAT, '', 'start')
        *_, held = self.cloud.pools['VM'].values()
        self.cloud.pools['VM'][99] = copy.deepcopy(held) | {'ID': 99}
        self.assertEqual(self.done('list'), [f'node-1 suspended {TOKEN}'])
        self.done('start')
        self.assertEqual([self.cloud.state(vm) for vm in self.cloud.pools['VM'].values()], ['RUNNING'] * 2)
        self.assertNotIn(99, self.cloud.pools['VM'])

    def test_a_failed_boot_is_listed_with_its_reason(self):
        self.options['cpus'] = '999'
        self.done('start')
        self.assertRegex(self.done('list')[0], f'node-1 failed {TOKEN} .* has no capacity')
        self.done('destroy')
        self.assertEqual(self.cloud.leftovers(), [])

    def test_a_state_that_pyone_does_not_know_counts_as_running(self):
        self.done('start')
        [*_, vm] = self.cloud.pools['VM'].values()
        vm['LCM_STATE'] = 69
        self.assertEqual(self.done('list'), [f'node-1 running {TOKEN}'])

    def test_a_network_grows(self):
        self.done('network')
        self.options['networkSize'] = '40'
        [line] = self.done('network')
        network = self.cloud.get('VNET', line.removeprefix('network='))
        self.assertEqual(network['AR_POOL']['AR'], [{'SIZE': '16'}, {'SIZE': '24'}])
        self.options['networkSize'] = '1000'
        self.fails(REFUSED, 'networkSize', 'network')

    def test_the_password_is_not_sent_unencrypted(self):
        self.settings['endpoint'] = SERVER.url.replace('https://127.0.0.1', 'http://127.0.0.2') + '/RPC2'
        self.fails(REFUSED, 'plainHttp', 'list')
