import Checkpointing
import JobModel
import ClusterState
import ControlAPI
import ControlMessages
import Methods
import Storage
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control
@testable import Jobs
@testable import Replication
@testable import Telemetry

extension ControlServiceTests {
    @Test func `A search filters and sorts jobs, and its pages miss none`() async throws {
        try await ControlBench.with { control in
            for name in ["beta", "alpha", "gamma"] {
                control.bench.time.advance(.seconds(1))
                let id = try await control.running(ControlBench.job(name))
                guard name != "gamma" else { continue }
                control.bench.host.end(control.bench.key(id), .exited(code: 0))
                try await control.bench.until(id, "it completed") { $0.state == .completed }
            }
            let searches: [(WireJobSearchRequest, [String])] = [
                (.init(), ["gamma", "alpha", "beta"]), (.with { $0.sort = "name" }, ["alpha", "beta", "gamma"]),
                (.with { $0.sort = "ended" }, ["beta", "alpha", "gamma"]), (.with { $0.name = "LPH" }, ["alpha"]),
                (.with { $0.states = ["running"] }, ["gamma"]), (.with { $0.user = "nobody" }, []),
                (.with { $0.parent = "gamma" }, []), (.with { $0.sort = "position" }, []),
            ]
            for (search, expected) in searches {
                let names = try await control.ask { client in
                    var (request, names) = (search, [String]())
                    request.pageSize = 1
                    repeat {
                        let page = try await client.call(.jobSearch, request)
                        names += page.jobs.map(\.name)
                        request.pageToken = page.nextPageToken
                    } while !request.pageToken.isEmpty
                    return names
                }
                #expect(names == expected, "\(search)")
            }
            let failure = await control.failure { _ = try await $0.call(.jobSearch, .with { $0.sort = "size" }) }
            #expect(failure?.message.contains("submitted, name, ended") == true)
        }
    }

    @Test func `The stream of changes names a job that has ended, and the overview counts it no more`() async throws {
        try await ControlBench.with { control in
            let id = try await control.running()
            try await control.ask { client in
                #expect(try await client.call(.overview, .init()).jobCounts == ["running": 1])
                for try await message in client.stream(.changes, .init()) {
                    if message.topics.contains("machines") {
                        control.bench.host.end(control.bench.key(id), .exited(code: 0))
                    } else if message.jobIds == [id.rawValue] {
                        break
                    }
                }
                try await control.bench.until(id, "it completed") { $0.state == .completed }
                #expect(try await client.call(.overview, .init()).jobCounts.isEmpty)
            }
        }
    }
}
