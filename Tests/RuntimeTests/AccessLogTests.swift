import ClusterModel
import Foundation
import LinuxSystem
import Testing

@testable import HAProxy

struct AccessLogTests {
    private func withLog(_ body: (AccessLog) throws -> Void) throws {
        let folder = "/tmp/godwit-access-\(UUID())"
        defer { try? FileSystem.removeAll(folder) }
        var limits = AccessLog.Limits()
        limits.segmentBytes = 200
        limits.serviceBytes = 2000
        limits.totalBytes = 1000
        try body(AccessLog(folder: folder, limits: limits))
    }

    private func write(_ numbers: Range<Int>, of service: String, to log: AccessLog) {
        for number in numbers {
            let line = "s-\(service) 0 0 3 3 | s-\(service):x 1799025721170 ::1 ada GET a.test 200 9 3 x /\(number)\n"
            log.append(proxyOutput: Array(line.utf8))
        }
    }

    private func paths(of service: String, in log: AccessLog, from start: Int = 0) -> [String] {
        var page = log.page(of: service, from: start)
        var entries = page.entries
        while page.hasMore {
            page = log.page(of: service, from: page.next)
            entries += page.entries
        }
        return entries.map(\.path)
    }

    @Test func `Each service gets its own lines of HAProxy's log, without control characters`() throws {
        let output = """
            entry -1 -1 -1 0 | s-a:adm 1799025721296 ::ffff:127.0.0.1 - GET a.test 403 118 0 <NOSRV> /a b|\u{1B}
            entry -1 -1 -1 0 | - 1799025721265 ::ffff:127.0.0.1 - GET n.test 404 119 0 <NOSRV> /
            wait s-a
            s-d.7000 | s-d.7000 1799025724277 127.0.0.2 - TCP - - 197 7 x 7000

            """
        try withLog { log in
            log.append(proxyOutput: Array(output.utf8))
            let entries = log.page(of: "a", from: 0).entries + log.page(of: "d", from: 0).entries
            #expect(entries.map(\.path) == ["/a b|?", "7000"])
            #expect(entries.map(\.client) == ["127.0.0.1", "127.0.0.2"])
            #expect(entries.map(\.status) == [403, 0])
            #expect(entries.map(\.server) == ["", "x"])
        }
        let line = "s-a:x 0 1 3 7 | s-a:x 1799025722010 ::1 ada GET a.test 200 265 7 x /x"
        #expect(ProxyLogLine(line[...]) == .ended(serviceID: "a", milliseconds: 4))
    }

    @Test func `A reader continues where it stopped, across segments`() throws {
        try withLog { log in
            write(0..<10, of: "a", to: log)
            let end = log.position(ofLast: 0, of: "a")
            write(10..<20, of: "a", to: log)
            #expect(paths(of: "a", in: log, from: end) == (10..<20).map { "/\($0)" })
            for count in 1...21 {
                let start = log.position(ofLast: count, of: "a")
                #expect(paths(of: "a", in: log, from: start) == (0..<20).suffix(count).map { "/\($0)" })
            }
        }
    }

    @Test func `The largest log is shortened first, and old ones are deleted`() throws {
        try withLog { log in
            write(0..<2, of: "quiet", to: log)
            write(0..<200, of: "busy", to: log)
            #expect((30...50).contains(paths(of: "busy", in: log).count))
            let now = Timestamp(seconds: Date().timeIntervalSince1970)
            try log.prune(at: now)
            #expect(paths(of: "busy", in: log).count < 20)
            #expect(paths(of: "busy", in: log).last == "/199")
            #expect(paths(of: "quiet", in: log).count == 2)
            try log.prune(at: now + .seconds(31 * 86400))
            #expect(paths(of: "quiet", in: log).isEmpty)
        }
    }
}
