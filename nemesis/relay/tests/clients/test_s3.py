"""boto3 and SeaweedFS, which verifies signatures."""

import io
import json
import secrets
import urllib.request
import uuid
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from fixture import RelayTest, wait_until

BUCKET, SECRET = "perjury", secrets.token_hex()


def connect(port: int, timeout: float = 30, secret: str = SECRET, attempts: int = 1) -> Any:
    config = Config(
        signature_version="s3v4", read_timeout=timeout, retries={"total_max_attempts": attempts}, proxies={}
    )
    return boto3.client(
        "s3",
        "us-east-1",
        endpoint_url=f"http://127.0.0.1:{port}",
        aws_access_key_id="perjury",
        aws_secret_access_key=secret,
        config=config,
    )


def put(s3: Any) -> object:
    return s3.put_object(Bucket=BUCKET, Key=f"log/{uuid.uuid4()}.json", Body=b"x" * 20_000)


class S3(RelayTest):
    protocol, store_port, errors = "s3", 8333, (BotoCoreError, ClientError)

    @classmethod
    def setUpClass(cls) -> None:
        data = cls.folder()
        identity = {
            "name": "perjury",
            "actions": ["Admin"],
            "credentials": [{"accessKey": "perjury", "secretKey": SECRET}],
        }
        Path(data, "s3.json").write_text(json.dumps({"identities": [identity]}))
        command = """weed -logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false
            -master.peers=none -master.volumeSizeLimitMB=256 -volume.max=1000 -filer -filer.localSocket=filer.sock
            -s3 -s3.port.iceberg=0 -s3.localSocket=s3.sock -s3.config=s3.json"""
        cls.start(command.split(), cwd=data)
        cls.direct = connect(cls.store_port)
        wait_until(lambda: cls.direct.create_bucket(Bucket=BUCKET), cls.errors)
        wait_until(lambda: put(cls.direct), cls.errors)

    def count(self) -> int:
        return self.direct.list_objects_v2(Bucket=BUCKET, Prefix="log/")["KeyCount"]

    def workload(self, port: int) -> list[object]:
        s3, keys = connect(port), ["t/empty", "t/ä b+c", "t/large", "t/copy"]
        s3.put_object(Bucket=BUCKET, Key=keys[0])
        s3.put_object(Bucket=BUCKET, Key=keys[1], Body=b"small")
        s3.upload_fileobj(io.BytesIO(bytes(range(256)) * 70_000), BUCKET, keys[2])
        s3.copy_object(Bucket=BUCKET, Key=keys[3], CopySource=f"{BUCKET}/{keys[1]}")
        results = [s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() for key in keys]
        copy = {"Bucket": BUCKET, "Key": keys[3]}
        etag = s3.head_object(**copy)["ETag"]
        self.assertRaisesRegex(ClientError, "304", s3.get_object, IfNoneMatch=etag, **copy)
        self.assertRaisesRegex(ClientError, "Signature", put, connect(port, secret="wrong"))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        results.append(opener.open(s3.generate_presigned_url("get_object", copy)).read())
        results += [(item["Key"], item["ETag"]) for item in s3.list_objects_v2(Bucket=BUCKET, Prefix="t/")["Contents"]]
        s3.delete_object(**copy)
        self.assertRaisesRegex(ClientError, "NoSuchKey", s3.get_object, **copy)
        s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": key} for key in keys]})
        return results

    def test_transparent(self) -> None:
        self.check_transparent(self.workload, {"after LIST t/", "after COPY t/copy", "after DELETE-OBJECTS"})

    def test_decisions(self) -> None:
        s3 = connect(self.port)

        def upload() -> None:
            target = {"Bucket": BUCKET, "Key": f"log/{uuid.uuid4()}"}
            target["UploadId"] = s3.create_multipart_upload(**target)["UploadId"]
            etag = s3.upload_part(PartNumber=1, Body=b"x", **target)["ETag"]
            s3.complete_multipart_upload(MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]}, **target)

        self.check_decisions("PUT log/#.json", lambda: put(s3), self.count, "InternalError")
        self.check_decisions("COMPLETE-UPLOAD log/#", upload, self.count, "InternalError")

    def test_the_client_retries_an_error(self) -> None:
        self.triggers["after PUT log/#.json"] = lambda: "fail"
        put(connect(self.port, attempts=2))
        self.assertEqual(self.events.count("after PUT log/#.json"), 2)

    def test_late_write(self) -> None:
        self.check_late_write("PUT log/#.json", lambda: put(connect(self.port, 0.3)), self.count)
