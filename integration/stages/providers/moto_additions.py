"""Two things that EC2 does and moto 5.2.7 lacks. Run this in the process of the server."""
from moto.ec2.models.amis import AmiBackend
from moto.ec2.models.instances import Instance

create_image, terminate = AmiBackend.create_image, Instance.terminate


def create_image_with_tagged_snapshot(backend, instance_id, name, description, tag_specifications):
    own = [entry for entry in tag_specifications if entry['ResourceType'] != 'snapshot']
    image = create_image(backend, instance_id, name, description, own)
    for entry in tag_specifications:
        if entry not in own:
            image.ebs_snapshot.add_tags({tag['Key']: tag['Value'] for tag in entry['Tags']})
    return image


def terminate_and_free_address(instance):
    for address in instance.ec2_backend.addresses:
        if address.instance is instance:
            instance.ec2_backend.disassociate_address(association_id=address.association_id)
    return terminate(instance)


AmiBackend.create_image = create_image_with_tagged_snapshot
Instance.terminate = terminate_and_free_address
