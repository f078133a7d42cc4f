"""Checks of ServiceFeatures: files of other systems are applied unchanged, and answer."""

import hashlib
import io
import json
import os
import tarfile
from typing import Any

from client import Endpoint
from cluster import Cluster, Service
from expectations import eventually, expect

COMPOSE = """
name: pair
services:
  front:
    image: IMAGE
    command: [/web, serve]
    environment: {PORT: "8080", VERSION: front}
    ports: ["8081:8080"]
    depends_on: [back]
  back:
    image: IMAGE
    command: [/web, serve]
    environment: {PORT: "9000", VERSION: back}
    healthcheck:
      test: [CMD, /web, get, 127.0.0.1, "9000"]
      interval: 1s
"""

KUBERNETES = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: store-deployment}
spec:
  replicas: 2
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      containers:
        - name: web
          image: IMAGE
          command: [/web, serve]
          env: [{name: PORT, value: "8080"}, {name: VERSION, value: store}]
          ports: [{name: http, containerPort: 8080}]
          readinessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1, timeoutSeconds: 20}
---
apiVersion: v1
kind: Service
metadata: {name: store}
spec:
  selector: {app: store}
  ports: [{port: 80, targetPort: http}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: store}
spec:
  rules:
    - host: store.example.org
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: store, port: {number: 80}}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: exporter}
spec:
  selector: {matchLabels: {app: exporter}}
  template:
    metadata: {labels: {app: exporter}}
    spec:
      containers:
        - name: web
          image: IMAGE
          command: [/web, serve]
          env: [{name: PORT, value: "9100"}, {name: VERSION, value: exporter}]
          ports: [{containerPort: 9100}]
"""

MARATHON = """
{
  "id": "/runner",
  "args": ["/web", "serve"],
  "cpus": 0.1,
  "mem": 64,
  "instances": 2,
  "env": {"VERSION": "runner"},
  "container": {"type": "DOCKER", "docker": {"image": "IMAGE"}},
  "portDefinitions": [{"port": 0}],
  "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/healthz", "portIndex": 0, "intervalSeconds": 2}],
  "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "runner.example.org"}
}
"""

NOMAD = """
job "travel" {
  type = "service"
  group "web" {
    count = 2
    network {
      port "http" {}
    }
    service {
      name     = "wanderer"
      port     = "http"
      provider = "nomad"
      tags     = ["traefik.enable=true", "traefik.http.routers.web.rule=Host(`wanderer.example.org`)"]
      check {
        type     = "http"
        path     = "/healthz"
        interval = "1s"
        timeout  = "20s"
      }
    }
    task "web" {
      driver = "docker"
      config {
        image   = "IMAGE"
        command = "/web"
        args    = ["serve"]
        ports   = ["http"]
      }
      env {
        PORT    = "${NOMAD_PORT_http}"
        VERSION = "wanderer"
      }
    }
  }
}
"""


def write_image(cluster: Cluster) -> str:
    """Writes the server as an OCI layout, which other systems' files can name without a registry."""
    folder = cluster.folder / "image"
    (folder / "blobs/sha256").mkdir(parents=True, exist_ok=True)

    def blob(kind: str, content: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(content).hexdigest()
        (folder / "blobs/sha256" / digest).write_bytes(content)
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{digest}", "size": len(content)}

    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as tar:
        tar.add(cluster.root / "web", "web")
    layer = blob("layer.v1.tar", content.getvalue())
    architecture = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
    config = {"os": "linux", "architecture": architecture, "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]}}
    manifest = {"schemaVersion": 2, "config": blob("config.v1+json", json.dumps(config).encode()), "layers": [layer]}
    index = {"schemaVersion": 2, "manifests": [blob("manifest.v1+json", json.dumps(manifest).encode())]}
    (folder / "index.json").write_text(json.dumps(index))
    (folder / "oci-layout").write_text(json.dumps({"imageLayoutVersion": "1.0.0"}))
    return str(folder)


def apply(cluster: Cluster, text: str, *names: str, stack: str = "") -> list[Service]:
    """Applies a file that has the services `names`, which the cluster knows as STACK-NAME if it has a stack."""
    services = [cluster.service(name) for name in names]
    if stack:
        cluster.service(stack)
        for service in services:
            service.name = f"{stack}-{service.name}"
    text = text.replace("IMAGE", write_image(cluster))
    cluster.godwit("service", "apply", "-", "--wait", "--timeout", "80s", text=text)
    return services


def expect_answers(service: Service, count: int) -> None:
    """Each server of these files has its service's short name as its version."""
    service.await_ready(count)
    eventually("answers of all instances", lambda: len({service.endpoint.get()["host"] for _ in range(6)}) == count)
    version = service.endpoint.get()["version"]
    expect(version == service.name.rpartition("-")[2], f"{version} answers for {service.name}")


def expect_reaches(client: Service, name: str, port: int) -> None:
    words = ("job", "exec", client.instances("ready")[0]["id"], "/web", "get", name, port)
    answer = eventually(f"an answer of {name}", lambda: client.cluster.godwit(*words))
    expect(f'"version":"{name.partition(".")[0]}"' in answer, f"{client.name} has reached another server: {answer}")


def compose(cluster: Cluster) -> None:
    """The services of a Compose file find each other by their short names, and a published port answers."""
    cluster.admin("access", "ports", "add", 8081)
    front, back = apply(cluster, COMPOSE, "front", "back", stack="pair")
    front.endpoint = Endpoint(cluster.ingress.address, 8081, "any")
    expect_answers(front, 1)
    expect_reaches(front, "back", 9000)
    expect_reaches(back, "front", 8080)


def kubernetes(cluster: Cluster) -> None:
    """A Deployment answers through its Ingress and at its Service's name and port, and a DaemonSet runs on each worker."""
    store, exporter = apply(cluster, KUBERNETES, "store", "exporter", stack="default")
    expect_answers(store, 2)
    exporter.expect_spread("north2", "north3")
    expect_reaches(store, "exporter", 9100)
    expect_reaches(exporter, "store.default.svc.cluster.local", 80)


def marathon(cluster: Cluster) -> None:
    """A Marathon app answers at its marathon-lb host name."""
    expect_answers(*apply(cluster, MARATHON, "runner"), 2)


def nomad(cluster: Cluster) -> None:
    """A Nomad service job answers at the host name of its Traefik rule."""
    expect_answers(*apply(cluster, NOMAD, "wanderer"), 2)
