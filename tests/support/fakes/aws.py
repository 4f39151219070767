"""Serves moto's EC2 and Auto Scaling on loopback, and adds the failed launches that it lacks."""

import os
import re
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl

import pytest

ACTIVITIES = """<DescribeScalingActivitiesResponse><DescribeScalingActivitiesResult><Activities>
<member><ActivityId>{}</ActivityId><StatusCode>Failed</StatusCode><StatusMessage>{}</StatusMessage>
</member></Activities></DescribeScalingActivitiesResult></DescribeScalingActivitiesResponse>"""


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        from botocore.awsrequest import AWSRequest  # noqa: PLC0415 - slow to import
        from moto.core.botocore_stubber import BotocoreStubber  # noqa: PLC0415

        body = self.rfile.read(int(self.headers["Content-Length"]))
        query, cloud = dict(parse_qsl(body.decode())), self.server
        service = self.headers["Authorization"].split("/")[3]
        url = f"https://{service}.us-east-1.amazonaws.com/"  # Only selects moto's handler.
        request = AWSRequest("POST", url, dict(self.headers), body).prepare()
        status, _, text = BotocoreStubber().process_request(request)
        text = text.decode() if isinstance(text, bytes) else text
        if cloud.is_stalled:
            text = re.sub(r"(?s)<Instances>.*?</Instances>", "<Instances/>", text)
        if cloud.failures and query["Action"] == "DescribeScalingActivities":
            text = ACTIVITIES.format(len(cloud.failures), cloud.failures[-1])
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


@contextmanager
def fake_aws():
    """Point boto3 at the server. Set `is_stalled` to hide instances; append to `failures`."""
    with HTTPServer(("127.0.0.1", 0), _Handler) as server, pytest.MonkeyPatch.context() as patch:
        server.is_stalled, server.failures = False, []
        for name in [key for key in os.environ if key.startswith("AWS_")]:
            patch.delenv(name)
        for name, value in {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.server_port}",
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
            "MOTO_EC2_LOAD_DEFAULT_AMIS": "false",
            "no_proxy": "127.0.0.1",
        }.items():
            patch.setenv(name, value)
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server
        finally:
            server.shutdown()


def create_auto_scaling_group(name, tags, *, max_size):
    import boto3  # noqa: PLC0415 - slow to import

    session = boto3.Session(region_name="us-east-1")
    ec2 = session.client("ec2")
    data = {"InstanceType": "g5.12xlarge", "ImageId": ec2.register_image(Name=name)["ImageId"]}
    ec2.create_launch_template(LaunchTemplateName=name, LaunchTemplateData=data)
    session.client("autoscaling").create_auto_scaling_group(
        AutoScalingGroupName=name,
        LaunchTemplate={"LaunchTemplateName": name, "Version": "1"},
        MinSize=0,
        MaxSize=max_size,
        AvailabilityZones=["us-east-1a"],
        Tags=[{"Key": key, "Value": value} for key, value in tags.items()],
    )
