# SPDX-License-Identifier: Apache-2.0
"""A real S3 server on loopback: SeaweedFS, with one bucket and static keys. `tests/lib/install s3` fetches it."""

import json
import subprocess

import servers

WEED = servers.CACHE / "seaweedfs-4.18" / "bin" / "weed"
KEY, SECRET, REGION = "test-key", "test-secret", "us-east-1"
OTHER_PORTS = (
    *("master.port", "master.port.grpc", "volume.port", "volume.port.grpc"),
    *("filer.port", "filer.port.grpc", "s3.port.grpc"),
)


class Seaweed(servers.Server):
    name = "seaweedfs"
    start_seconds = 120
    stop_seconds = 1  # it would wait ten seconds for other servers
    port = 0

    @property
    def bucket(self):
        return f"http://127.0.0.1:{self.port}/bucket"

    @property
    def disk(self):
        """For ClickHouse's configuration. With keys and a region, it looks for no others."""
        values = {
            "type": "object_storage",
            "object_storage_type": "s3",
            "metadata_type": "local",
            "endpoint": f"{self.bucket}/cold/",
            "access_key_id": KEY,
            "secret_access_key": SECRET,
            "region": REGION,
            "use_environment_credentials": 0,
        }
        return "".join(f"<{name}>{value}</{name}>" for name, value in values.items())

    def choose_ports(self):
        self.port = servers.free_port()
        identity = {
            "name": "test",
            "credentials": [{"accessKey": KEY, "secretKey": SECRET}],
            "actions": ["Admin", "Read", "Write", "List"],
        }
        (self.folder / "keys.json").write_text(json.dumps({"identities": [identity]}))

    def environment(self):
        return without_cloud(super().environment())

    def command(self):
        return [
            *(WEED, "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", f"-dir={self.folder}"),
            *("-master.volumeSizeLimitMB=64", "-volume.max=30", "-master.electionTimeout=1s"),
            *("-s3", f"-s3.port={self.port}", "-s3.port.iceberg=0", "-s3.config=keys.json"),
            *(f"-filer.localSocket={self.folder}/filer.sock", f"-s3.localSocket={self.folder}/s3.sock"),
            *(f"-{name}={servers.free_port()}" for name in OTHER_PORTS),
        ]

    def put(self, path, *more):
        """Returns the status."""
        command = ["curl", "-s", "-m", "20", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", "-X", "PUT"]
        command += ["--aws-sigv4", f"aws:amz:{REGION}:s3", "-u", f"{KEY}:{SECRET}"]
        command += ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", *more, self.bucket + path]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    def is_up(self):
        return self.put("") in ("200", "409") and self.put("/ready", "-d", "x") == "200"


def without_cloud(environment):
    """The environment, for a process that must look up neither credentials nor a cloud's metadata."""
    kept = {name: value for name, value in environment.items() if not name.upper().endswith("_PROXY")}
    return {
        **{name: value for name, value in kept.items() if not name.startswith("AWS_")},
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_SHARED_CREDENTIALS_FILE": "/dev/null",
        "AWS_CONFIG_FILE": "/dev/null",
    }
