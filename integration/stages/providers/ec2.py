"""EC2's Query API and S3 as moto answers them, with checked signatures. with-clouds starts this with a folder to write into."""
import json
import os
import pathlib
import subprocess
import sys
import threading

# moto reads these when it is imported.
os.environ.update(
    AWS_EC2_METADATA_DISABLED='true',
    INITIAL_NO_AUTH_ACTION_COUNT='0',
    MOTO_EC2_ENABLE_INSTANCE_TYPE_VALIDATION='1',
    MOTO_ENABLE_AMI_VALIDATION='1',
    MOTO_ENABLE_KEYPAIR_VALIDATION='1',
    MOTO_IAM_LOAD_MANAGED_POLICIES='false',
)

from moto.core import DEFAULT_ACCOUNT_ID
from moto.ec2.models import ec2_backends
from moto.iam.models import iam_backends
from moto.moto_server.werkzeug_app import create_backend_app
from moto.s3.models import s3_backends
from werkzeug.serving import make_server

# No more than the manual asks for.
ACTIONS = ['DescribeInstances', 'RunInstances', 'CreateTags', 'StartInstances', 'StopInstances', 'TerminateInstances']

folder = pathlib.Path(sys.argv[1])
iam = iam_backends[DEFAULT_ACCOUNT_ID]['aws']
iam.create_user('us-east-1', 'godwit')
statement = {'Effect': 'Allow', 'Action': [f'ec2:{action}' for action in ACTIONS], 'Resource': '*'}
iam.put_user_policy('godwit', 'machines', json.dumps({'Version': '2012-10-17', 'Statement': [statement]}))
key = iam.create_access_key('godwit')
# Loads images and types now, while OpenStack starts, instead of in the first request.
ec2_backends[DEFAULT_ACCOUNT_ID]['us-east-1']

certificate, private = str(folder / 'ec2.pem'), str(folder / 'ec2.key')
subprocess.run(
    ['openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc', '-subj', '/CN=moto',
     '-addext', 'subjectAltName=IP:127.0.0.1', '-out', certificate, '-keyout', private], check=True)
# One request at a time: moto's tables have no locks.
server = make_server('127.0.0.1', 0, create_backend_app('ec2'), ssl_context=(certificate, private))
(folder / 'ec2-endpoint').write_text(f'https://127.0.0.1:{server.server_port}')
(folder / 'ec2-credentials').write_text(
    f'[default]\naws_access_key_id = {key.access_key_id}\naws_secret_access_key = {key.secret_access_key}\n')

iam.create_user('us-east-1', 'ada')
statement = {'Effect': 'Allow', 'Action': 's3:*', 'Resource': '*'}
iam.put_user_policy('ada', 'objects', json.dumps({'Version': '2012-10-17', 'Statement': [statement]}))
key = iam.create_access_key('ada')
s3_backends[DEFAULT_ACCOUNT_ID]['aws'].create_bucket('results', 'us-east-1')
storage = make_server('127.0.0.1', 0, create_backend_app('s3'))
threading.Thread(target=storage.serve_forever, daemon=True).start()
(folder / 's3-login').write_text(
    f'AWS_ACCESS_KEY_ID={key.access_key_id}\nAWS_SECRET_ACCESS_KEY={key.secret_access_key}\n'
    f'AWS_ENDPOINT_URL=http://127.0.0.1:{storage.server_port}\n')

(folder / 'ec2.ready').touch()
server.serve_forever()
