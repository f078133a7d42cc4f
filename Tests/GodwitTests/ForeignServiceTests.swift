import Testing

@testable import godwit

/// Files of other systems become services; a conversion that Godwit's parser refuses fails the command.
struct ForeignServiceTests {
    typealias Case = ForeignJobTests.Case

    private static func kubernetes(spec: String = "", _ container: String = "", beside others: String = "") -> String {
        """
        apiVersion: apps/v1
        kind: Deployment
        metadata: {name: shop-v2}
        spec:
          \(spec)
          selector: {matchLabels: {app: shop}}
          template:
            metadata: {labels: {app: shop}}
            spec: {containers: [{name: c, image: nginx, ports: [{name: web, containerPort: 8080}], \(container)}]}
        \(others)

        """
    }

    private static let service = """
        ---
        apiVersion: v1
        kind: Service
        metadata: {name: shop}
        spec: {selector: {app: shop}, ports: [{port: 80, targetPort: web}]}

        """

    private static func ingress(host: String) -> String {
        """
        ---
        apiVersion: networking.k8s.io/v1
        kind: Ingress
        metadata: {name: shop}
        spec:
          tls: [{hosts: [shop.example.org], secretName: shop-tls}]
          rules:
          - host: "\(host)"
            http: {paths: [{path: /api/, pathType: Prefix, backend: {service: {name: shop, port: {number: 80}}}}]}
        """
    }

    static let converted: [Case] = [
        Case(
            kubernetes(
                spec: "replicas: 3",
                "readinessProbe: {httpGet: {path: /up, port: web}}, livenessProbe: {tcpSocket: {port: 9000}}",
                beside: service + ingress(host: "shop.example.org")
            ),
            "service: shop\n",
            "port: 8080",
            "instances: 3",
            "host: shop.example.org",
            "/api",
            "secret: shop-tls",
            "/up",
            "liveness:\n  tcp: true\n  port: 9000",
            "!differs"
        ),
        Case(kubernetes(beside: service), "connect to port 8080 instead of 80", "differs (ports)"),
        Case(kubernetes(beside: service + ingress(host: "*.example.org")), "without patterns", "!route:\n"),
        Case(kubernetes(spec: "strategy: {type: Recreate}"), "service: shop-v2", "surge: 0", "!differs"),
        Case(kubernetes("livenessProbe: {grpc: {port: 1}}"), "differs (health)", "!liveness:"),
        Case(
            """
            {"id": "/prod/shop", "cmd": "serve $PORT0", "instances": 2, "dependencies": ["/prod/db"],
             "container": {"docker": {"image": "nginx"}}, "portDefinitions": [{"port": 0}],
             "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example.org"},
             "healthChecks": [{"protocol": "MESOS_HTTP", "path": "/up", "intervalSeconds": 5}]}
            """,
            "service: prod-shop",
            "instances: 2",
            "PORT0: \"8080\"",
            "host: shop.example.org",
            "liveness:",
            "job: prod-db, \"on\": ready",
            "!differs"
        ),
        Case(
            ForeignJobTests.nomad(
                job: "update {\ncanary = 1\nauto_promote = true\n}",
                group: """
                    count = 2
                    network {
                    port "http" { to = 80 }
                    }
                    service {
                    name = "shop"
                    port = "http"
                    tags = ["traefik.enable=true", "traefik.http.routers.a.rule=Host(`shop.example.org`)"]
                    check {
                    type = "http"
                    path = "/up"
                    }
                    }
                    """,
                "image = \"nginx\"\nports = [\"http\"]"
            ),
            "NOMAD_PORT_http",
            "service: shop",
            "port: 80\n",
            "instances: 2",
            "host: shop.example.org",
            "canaries: 1",
            "!retries",
            "!differs"
        ),
        Case(ForeignJobTests.nomad(job: "type = \"system\"", "image = \"nginx\""), "instances: everyNode", "!differs"),
        Case(ForeignJobTests.compose("ports: [\"8080:80\"]"), "tcp: 8080", "port: 80\n", "!differs"),
        Case(ForeignJobTests.compose("ports: [\"127.0.0.1:5432:5432\"]"), "listen on all addresses", "!tcp: 5432"),
        Case(ForeignJobTests.compose("volumes: [\"/data:/data\"]"), "old instance stops first", "surge: 0"),
    ]

    static let refused: [Case] = [
        Case(ForeignJobTests.slurm("-c 1"), "a Slurm script runs to an end"),
        Case(ForeignJobTests.kubernetes(), "a Job or CronJob runs to an end", "godwit job submit"),
        Case(ForeignJobTests.nomad(), "a batch job runs to an end"),
        Case("services:\n  a: {image: x, depends_on: [b]}\n  b: {image: x, depends_on: [a]}\n", "in a cycle (a, b)"),
        Case("services:\n  a-b: {image: x}\n  a_b: {image: x}\n", "two services would be named 'a-b'"),
    ]

    private func convert(_ file: String) async -> Run { await execute("job", "convert", "--service", "-", input: file) }

    @Test(arguments: converted) func becomesAService(one: Case) async {
        let run = await convert(one.file)
        one.check(run.output + run.diagnostics)
        #expect(run.status == .success)
    }

    @Test(arguments: refused) func isRefused(one: Case) async {
        let run = await convert(one.file)
        one.check(run.diagnostics)
        #expect(run.status == .failure && run.output.isEmpty)
    }

    @Test func theServicesOfAComposeFileFollowThoseThatTheyWaitFor() async {
        let run = await convert(
            """
            services:
              web: {image: nginx, depends_on: {db: {condition: service_healthy}}}
              db: {image: postgres, healthcheck: {test: pg_isready -q, interval: 5s}}

            """
        )
        let parts = run.output.split(separator: "---\n").map(String.init)
        #expect(parts.count == 2 && run.diagnostics.isEmpty, "\(run.output)\(run.diagnostics)")
        Case("", "service: db", "pg_isready -q", "interval: 5s", "!nginx").check(parts.first ?? "")
        Case("", "service: web", "job: db, \"on\": ready", "!postgres").check(parts.last ?? "")
    }
}
